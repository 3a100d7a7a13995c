//go:build interop

package mosquitto

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
)

// The first bytes of packets.
const (
	connect     = 0x10
	connack     = 0x20
	publish     = 0x30
	puback      = 0x40
	pubrec      = 0x50
	pubrel      = 0x62
	pubcomp     = 0x70
	subscribe   = 0x82
	suback      = 0x90
	unsubscribe = 0xa2
	unsuback    = 0xb0
	pingreq     = 0xc0
	pingresp    = 0xd0
	disconnect  = 0xe0
)

// The flags of a PUBLISH.
const (
	flagRetain    = 1
	flagDuplicate = 8
)

// The properties of MQTT 5.0.
const (
	payloadFormat     = 1
	messageExpiry     = 2
	contentType       = 3
	responseTopic     = 8
	correlationData   = 9
	subscriptionID    = 11
	sessionExpiry     = 17
	assignedClientID  = 18
	requestProblems   = 23
	willDelay         = 24
	requestResponse   = 25
	reasonString      = 31
	receiveMaximum    = 33
	aliasMaximum      = 34
	topicAlias        = 35
	userProperty      = 38
	maximumPacketSize = 39
)

// The protocol levels.
const (
	v311 = 4
	v5   = 5
)

func octets(b ...byte) string { return string(b) }

func short(n int) string { return string(binary.BigEndian.AppendUint16(nil, uint16(n))) }

func long(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }

func varint(n int) string { return string(binary.AppendUvarint(nil, uint64(n))) }

func text(s string) string { return short(len(s)) + s }

func user(name, value string) string { return octets(userProperty) + text(name) + text(value) }

// listed returns encoded properties with their length, or nothing before MQTT 5.0.
func listed(version byte, properties string) string {
	if version < v5 {
		return ""
	}
	return varint(len(properties)) + properties
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// packet is a received packet. Its methods consume the body.
type packet struct {
	first byte
	size  int
	*bytes.Buffer
}

func readPacket(in *bufio.Reader) (packet, error) {
	first, err := in.ReadByte()
	if err != nil {
		return packet{}, err
	}
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return packet{}, err
	}
	body := make([]byte, size)
	_, err = io.ReadFull(in, body)
	return packet{first, 1 + len(varint(len(body))) + len(body), bytes.NewBuffer(body)}, err
}

func (p packet) number(width int) (n int) {
	for _, b := range p.Next(width) {
		n = n<<8 | int(b)
	}
	return n
}

func (p packet) varint() int {
	n, _ := binary.ReadUvarint(p) // an acknowledgement may end before its properties
	return int(n)
}

func (p packet) text() string { return string(p.Next(p.number(2))) }

type property struct {
	id     byte
	number int
	text   string
}

func (p packet) properties(version byte) (list []property) {
	if version < v5 {
		return nil
	}
	in := packet{Buffer: bytes.NewBuffer(p.Next(p.varint()))}
	for in.Len() > 0 {
		x := property{id: byte(in.number(1))}
		switch x.id {
		case payloadFormat:
			x.number = in.number(1)
		case receiveMaximum, aliasMaximum, topicAlias:
			x.number = in.number(2)
		case messageExpiry, sessionExpiry, maximumPacketSize:
			x.number = in.number(4)
		case subscriptionID:
			x.number = in.varint()
		case userProperty:
			x.text = in.text() + "=" + in.text()
		default:
			x.text = in.text()
		}
		list = append(list, x)
	}
	return list
}
