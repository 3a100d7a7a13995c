package mqtttest

import (
	"bytes"
	"encoding/binary"
	"strings"
)

// The reason codes of MQTT 5.0 that a server may send, by the name of the packet.
var reasonCodes = map[string]string{
	"CONNACK":    "\x00\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\x8a\x8c\x90\x95\x97\x99\x9a\x9b\x9c\x9d\x9f",
	"PUBACK":     "\x00\x10\x80\x83\x87\x90\x91\x97\x99",
	"PUBREC":     "\x00\x10\x80\x83\x87\x90\x91\x97\x99",
	"PUBREL":     "\x00\x92",
	"PUBCOMP":    "\x00\x92",
	"SUBACK":     "\x00\x01\x02\x80\x83\x87\x8f\x91\x97\x9e\xa1\xa2",
	"UNSUBACK":   "\x00\x11\x80\x83\x87\x8f\x91",
	"DISCONNECT": "\x00\x80\x81\x82\x83\x87\x89\x8b\x8d\x8e\x8f\x90\x93\x94\x95\x96\x97\x98\x99\x9a\x9b\x9c\x9d\x9e\x9f\xa0\xa1\xa2",
}

// checkReasons fails the test unless the standard allows the reason codes in a packet. It returns them.
func (c *Client) checkReasons(packet string, codes []byte) []byte {
	for _, code := range codes {
		if c.version == 5 && strings.IndexByte(reasonCodes[packet], code) < 0 {
			c.t.Errorf("a %s must not have the reason code %#x", packet, code)
		}
	}
	return codes
}

// checkDisconnect fails the test unless a server may send the properties in a DISCONNECT.
func (c *Client) checkDisconnect(properties string) {
	const serverReference, reasonString = 0x1c, 0x1f
	for b := bytes.NewBufferString(properties); b.Len() > 0; b.Next(int(binary.BigEndian.Uint16(b.Next(2)))) {
		if id := b.Next(1)[0]; id != serverReference && id != reasonString {
			c.t.Fatalf("the DISCONNECT has the property %d", id)
		}
	}
}
