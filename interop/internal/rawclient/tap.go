package rawclient

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Tap is an io.Writer that receives a copy of one direction of a connection, and reports a line for
// each frame: the channel, and the method with its arguments, the content's size or the first
// bytes. After an invalid frame it reports that and stops. Write never fails, so a Tap cannot
// affect the connection.
type Tap struct {
	Say     func(line string)
	rest    []byte // the start of an incomplete frame
	foreign bool
}

func (t *Tap) Write(b []byte) (int, error) {
	if !t.foreign {
		t.rest = append(t.rest, b...)
		for t.next() {
		}
	}
	return len(b), nil
}

// next reports the first buffered frame. It returns false if that frame is incomplete.
func (t *Tap) next() bool {
	const head, greeting = 7, 8 // octets; a protocol header is as long as the shortest frame
	if len(t.rest) < greeting {
		return false
	}
	if bytes.HasPrefix(t.rest, []byte("AMQP")) {
		return t.said(greeting, fmt.Sprintf("%q", t.rest[:greeting]))
	}
	kind := t.rest[0]
	channel := binary.BigEndian.Uint16(t.rest[1:])
	size := int(binary.BigEndian.Uint32(t.rest[3:]))
	switch {
	case kind == 0 || kind > frameHeartbeat || size > frameBytesMax:
		t.foreign = true
		return t.said(len(t.rest), fmt.Sprintf("no frame: % x", t.rest[:greeting]))
	case len(t.rest) <= head+size:
		return false
	}
	return t.said(head+size+1, fmt.Sprintf("%d %s", channel, told(kind, t.rest[head:head+size])))
}

func (t *Tap) said(octets int, line string) bool {
	t.Say(line)
	t.rest = t.rest[octets:]
	return true
}

// told describes a frame's payload.
func told(kind byte, payload []byte) string {
	switch {
	case kind == frameMethod && len(payload) >= 4:
		m := methodOf(payload)
		if l, known := layouts[names[m]]; known {
			return called(names[m], decode(&cursor{b: payload[4:]}, l.arguments))
		}
		return fmt.Sprintf("method %d.%d", m.class, m.id)
	case kind == frameHeader && len(payload) >= 12:
		return fmt.Sprintf("header of %d octets", binary.BigEndian.Uint64(payload[4:]))
	case kind == frameBody:
		return fmt.Sprintf("body %.60q", payload)
	case kind == frameHeartbeat:
		return "heartbeat"
	}
	return fmt.Sprintf("frame of type %d with %d octets", kind, len(payload))
}
