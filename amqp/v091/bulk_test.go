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
)

// joining is a session that puts bodies together as the machine does.
type joining struct {
	endpoint.Session
	parts, bodies [3][]byte // by channel
	largest, bulk int
}

func (j *joining) Fragment(channel uint16, piece []byte) {
	j.parts[channel], j.largest = append(j.parts[channel], piece...), max(j.largest, len(piece))
}

func (j *joining) FragmentOf(channel uint16, pieces [][]byte) {
	j.bulk++
	j.Fragment(channel, slices.Concat(pieces...))
}

func (j *joining) Publish(channel uint16, _, fragmented bool, rec *message.Record) {
	if fragmented {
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
			bodies[c] = make([]byte, fragmentBytes+1+random.IntN(3*fragmentBytes))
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
		if !slices.EqualFunc(j.bodies[:], bodies[:], bytes.Equal) || j.largest > fragmentBytes || j.bulk == 0 || g.recv.content.bytes != 0 {
			t.Errorf("seed %d: other bodies, or a fragment of %d octets, %d in bulk, %d octets still counted", seed, j.largest, j.bulk, g.recv.content.bytes)
		}
	}
}

func TestBigFramesKeepEveryBound(t *testing.T) {
	const size = 100_000
	begun := func(c uint16, frames int) []byte {
		return slices.Concat(frame(c, &wire.BasicPublish{}), header(c, 6*size+1), bytes.Repeat(wire.AppendBody(nil, c, make([]byte, size)), frames))
	}
	for text, in := range map[string][]byte{
		"but the content header announced": begun(1, 7),
		"incomplete messages":              slices.Concat(begun(1, 6), begun(2, 6), begun(3, 6), begun(4, 6), begun(5, 1)),
		"expected method frame":            wire.AppendBody(nil, 1, make([]byte, size)),
		"expected content body":            wire.AppendHeader(begun(1, 1), 1, classBasic, 1, make([]byte, size)),
		"CHANNEL_ERROR":                    wire.AppendBody(nil, 900, make([]byte, size)),
		"FRAME_ERROR":                      wire.AppendBody(begun(1, 1), 1, make([]byte, 2*size)),
	} {
		g := opened(t, 1, 2, 3, 4, 5)
		g.opts.MaxMessageBytes = 6*size + 1
		if got := g.in(in); len(got) != 1 || !strings.Contains(got[0], text) {
			t.Errorf("%q, want %q", got, text)
		}
	}
}
