package v091

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// joining is a fake session that reassembles large bodies from their parts, as the state machine
// does.
type joining struct {
	endpoint.Session
	parts, bodies [3][]byte // by channel
	largest, bulk int
}

func (j *joining) Fragment(channel uint16, piece []byte) {
	j.parts[channel] = append(j.parts[channel], piece...)
	j.largest = max(j.largest, len(piece))
}

func (j *joining) FragmentOf(channel uint16, pieces [][]byte) {
	j.bulk++
	j.Fragment(channel, slices.Concat(pieces...))
}

func (j *joining) Publish(channel uint16, _, inPieces bool, rec *message.Record) {
	if inPieces {
		j.bodies[channel] = slices.Concat(j.parts[channel], rec.Body)
	}
}

func TestBigBodiesAreWholeWhateverTheirFramesAndReads(t *testing.T) {
	for seed := range byte(30) {
		octets := rand.NewChaCha8([32]byte{seed})
		random, g := rand.New(octets), opened(t, 1, 2)
		j := &joining{Session: g.session}
		g.recv.session.Session = j
		var bodies [3][]byte
		for c := uint16(1); c <= 2; c++ {
			bodies[c] = make([]byte, session.PieceBytes+1+random.IntN(3*session.PieceBytes))
			_, _ = octets.Read(bodies[c])
			g.in(frame(c, &wire.BasicPublish{}), header(c, uint64(len(bodies[c]))))
		}
		var read []byte
		for left, c := bodies, uint16(1); len(left[1])+len(left[2]) > 0; {
			if n := min(len(left[c]), 1+random.IntN(131064)); n > 0 {
				read, left[c] = wire.AppendBody(read, c, left[c][:n]), left[c][n:]
			}
			switch random.IntN(20) {
			case 0, 1:
				c = 3 - c
			case 2:
				g.in(read)
				read = nil
			}
		}
		g.in(read)
		same := slices.EqualFunc(j.bodies[:], bodies[:], bytes.Equal)
		if !same || j.largest > session.PieceBytes || j.bulk == 0 || g.recv.content.bytes != 0 {
			t.Errorf("seed %d: other bodies, or a piece of %d octets, %d in bulk, %d octets still counted",
				seed, j.largest, j.bulk, g.recv.content.bytes)
		}
	}
}

func TestBigFramesKeepEveryBound(t *testing.T) {
	const size = 100_000
	begun := func(c uint16, frames int) []byte {
		return slices.Concat(frame(c, &wire.BasicPublish{}), header(c, 6*size+1),
			bytes.Repeat(wire.AppendBody(nil, c, make([]byte, size)), frames))
	}
	var channels []uint16
	var tooMany []byte
	for c := uint16(1); c <= assemblies+1; c++ {
		channels, tooMany = append(channels, c), append(tooMany, begun(c, 6)...)
	}
	for text, in := range map[string][]byte{
		"but the content header announced": begun(1, 7),
		"incomplete messages":              tooMany,
		"expected method frame":            wire.AppendBody(nil, 1, make([]byte, size)),
		"expected content body":            wire.AppendHeader(begun(1, 1), 1, classBasic, 1, make([]byte, size)),
		"CHANNEL_ERROR":                    wire.AppendBody(nil, 900, make([]byte, size)),
		"FRAME_ERROR":                      wire.AppendBody(begun(1, 1), 1, make([]byte, 2*size)),
	} {
		g := opened(t, channels...)
		g.opts.MaxMessageBytes = 6*size + 1
		if got := g.in(in); len(got) != 1 || !strings.Contains(got[0], text) {
			t.Errorf("%q, want %q", got, text)
		}
	}
}

// counting is a fake session that counts the bytes published on each channel, including the parts
// of large bodies.
type counting struct {
	endpoint.Session
	bytes     map[uint16]int
	published int
}

func (c *counting) Fragment(channel uint16, piece []byte) { c.bytes[channel] += len(piece) }

func (c *counting) FragmentOf(channel uint16, pieces [][]byte) {
	c.Fragment(channel, slices.Concat(pieces...))
}

func (c *counting) Publish(channel uint16, _, _ bool, rec *message.Record) {
	if c.bytes[channel]+len(rec.Body) == int(rec.BodySize) {
		c.published++
	}
}

func TestManyChannelsInterleaveLargeMessagesInBoundedMemory(t *testing.T) {
	const piece, size = 4000, 150 * 4000
	var channels []uint16
	for c := range uint16(assemblies) {
		channels = append(channels, c+1)
	}
	g := opened(t, channels...)
	g.opts.MaxMessageBytes = size
	counted := &counting{Session: g.session, bytes: map[uint16]int{}}
	g.recv.session.Session = counted
	for _, c := range channels {
		g.in(frame(c, &wire.BasicPublish{}), header(c, size))
	}
	for range size / piece {
		buffered := 0
		for _, c := range channels {
			want(t, "frames", g.in(wire.AppendBody(nil, c, make([]byte, piece))))
			buffered += len(g.recv.channels[c].content.body)
		}
		if limit := assembliesBuffered*size + len(channels)*uncopiedFrameBytes; buffered > limit {
			t.Fatalf("%d bytes are buffered, want at most %d", buffered, limit)
		}
	}
	if counted.published != len(channels) {
		t.Errorf("%d whole messages, want %d", counted.published, len(channels))
	}
}
