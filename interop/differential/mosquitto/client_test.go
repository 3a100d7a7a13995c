//go:build interop

package mosquitto

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// The first words of payloads that clients treat specially.
const (
	// kept messages stay unacknowledged until their receiver reconnects or catches up.
	kept = "kept"
	// unfinished messages likewise get no PUBCOMP.
	unfinished = "unfinished"
	// fleeting messages expire after a second, so only a fast host delivers them at once.
	fleeting = "fleeting"
)

// markerID is the packet id of the UNSUBSCRIBE that marks a position in a client's packets.
const markerID = 0xffff

// client is one connection. It records the packets that it receives in its run.
type client struct {
	login
	run  *run
	conn net.Conn
	in   *bufio.Reader
	out  []byte // packets that the next round sends

	lastID       int
	lastReleased int
	aliases      map[int]string // the broker's topic aliases
	unanswered   map[int]bool   // the packet ids of deliveries for which the broker awaits a packet
	postponed    []byte         // acknowledgements of kept and unfinished messages
	subscribes   bool           // a SUBACK is missing
}

func (c *client) send(first byte, body string) { c.out = appendPacket(c.out, first, body) }

func appendPacket(dst []byte, first byte, body string) []byte {
	return append(append(dst, first), varint(len(body))+body...)
}

func (c *client) nextID() string {
	c.lastID++
	return short(c.lastID)
}

// flush sends the buffered packets. A failure shows in the next read.
func (c *client) flush() {
	_, _ = c.conn.Write(c.out)
	c.out = nil
}

// receive processes the next packet, and reports whether that was neither a marker's reply nor the
// end of the connection.
func (c *client) receive() (more bool) {
	_ = c.conn.SetReadDeadline(time.Now().Add(*timeout))
	p, err := readPacket(c.in)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.run.fail("%s waits in vain", c.name)
	}
	if err != nil {
		c.run.note(c.name, "closed")
		c.close()
		return false
	}
	if c.packetBytes > 0 && p.size > c.packetBytes {
		c.run.note(c.name, "a packet beyond the Maximum Packet Size")
	}
	switch {
	case p.first&0xf0 == publish:
		c.receivePublish(p)
	case p.first == connack:
		c.receiveConnack(p)
	case p.first == pingresp:
		c.run.note(c.name, "PINGRESP")
	case p.first == disconnect:
		c.run.note(c.name, fmt.Sprintf("DISCONNECT %x", p.Next(1)))
	default:
		id := p.number(2)
		if id == markerID && p.first == unsuback {
			return false
		}
		c.receiveAck(p, id)
	}
	return true
}

func (c *client) close() {
	_ = c.conn.Close()
	delete(c.run.clients, c.name)
}

func (c *client) receiveConnack(p packet) {
	line := fmt.Sprintf("CONNACK %x", p.Next(2))
	for _, x := range p.properties(c.version) {
		switch x.id {
		case assignedClientID:
			line += " with a client id"
		case receiveMaximum, aliasMaximum, maximumPacketSize: // each broker has its own limits
		default:
			line += fmt.Sprint(" ", x)
		}
	}
	c.run.note(c.name, line)
}

func (c *client) receiveAck(p packet, id int) {
	switch p.first {
	case suback, unsuback:
		c.subscribes = false
		properties := p.properties(c.version)
		c.run.note(c.name, fmt.Sprintf("reply %x to #%d: %x %v", p.first, id, p.Bytes(), properties))
	case pubrel:
		payload := c.run.payloads[deliveryKey{c.name, id}]
		c.run.released(c.observer(), payload, p.number(1))
		c.unanswered[id] = true
		c.answer(pubcomp, id, strings.HasPrefix(payload, unfinished))
	default:
		if p.first == pubrec && id != c.lastReleased { // a repeated PUBLISH gets a second PUBREC
			c.lastReleased = id
			c.send(pubrel, short(id))
		}
		c.run.note(c.name, fmt.Sprintf("reply %x to #%d: %x %v", p.first, id, publishReason(p.number(1)), p.properties(c.version)))
	}
}

// answer acknowledges a delivery, at once or when the program asks for it.
func (c *client) answer(first byte, id int, postpone bool) {
	body := short(id)
	if c.wordy {
		body += octets(0) + listed(v5, octets(reasonString)+text("thanks")+user("k", "v"))
	}
	if postpone && c.postpones {
		c.postponed = appendPacket(c.postponed, first, body)
		return
	}
	c.send(first, body)
	c.run.answered = append(c.run.answered, func() { c.unanswered[id] = first == pubrec })
}

func (c *client) receivePublish(p packet) {
	d := delivery{
		observer: c.observer(), topic: p.text(), qos: p.first >> 1 & 3,
		retain: p.first&flagRetain != 0, duplicate: p.first&flagDuplicate != 0, early: c.subscribes,
	}
	id := p.number(2 * int(min(d.qos, 1)))
	for _, x := range p.properties(c.version) {
		c.applyProperty(&d, x)
	}
	slices.SortStableFunc(d.properties, func(a, b property) int { return cmp.Compare(a.id, b.id) })
	d.payload = p.String()
	if d.qos > 0 {
		key := deliveryKey{c.name, id}
		d.sameID = d.duplicate && c.run.payloads[key] == d.payload
		c.run.payloads[key] = d.payload
		c.checkWindow(id)
		c.answer([...]byte{1: puback, 2: pubrec}[d.qos], id, strings.HasPrefix(d.payload, kept))
	}
	c.run.deliveries = append(c.run.deliveries, d)
}

func (c *client) applyProperty(d *delivery, x property) {
	switch x.id {
	case topicAlias:
		if x.number < 1 || x.number > c.aliasesMax {
			c.run.note(c.name, "a topic alias beyond the Topic Alias Maximum")
		}
		d.topic = cmp.Or(d.topic, c.aliases[x.number])
		c.aliases[x.number] = d.topic
	case subscriptionID:
		d.identifiers = append(d.identifiers, x.number)
	case messageExpiry:
		if x.number <= hour && x.number > hour/2 { // the rest depends on the host's speed
			x.number = hour
		} else if x.number > hour && x.number < aged {
			x.number = aged - 1
		}
		fallthrough
	default:
		d.properties = append(d.properties, x)
	}
}

// checkWindow records a new delivery, and checks its packet id and the Receive Maximum.
func (c *client) checkWindow(id int) {
	if id == 0 || c.unanswered[id] {
		c.run.note(c.name, "a packet id that is 0 or in use")
	}
	c.unanswered[id] = true
	open := 0
	for _, unanswered := range c.unanswered {
		open += int(flagIf(unanswered, 1))
	}
	if c.window > 0 && open > c.window && !c.run.oracle { // Mosquitto exceeds it after an acknowledgement
		c.run.note(c.name, "a delivery beyond the Receive Maximum")
	}
}
