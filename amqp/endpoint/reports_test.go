package endpoint

import (
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/session"
)

func TestADeliveryThatAFailedWriteHasCutOffIsNotReported(t *testing.T) {
	for taken, want := range map[int][]string{9: nil, 10: {"written 1 1"}, 29: {"written 1 2"}} {
		s := &noting{}
		var r Reports
		for tag := range 3 {
			r.Add(&session.Event{Channel: 1, Tag: uint64(tag + 1), NoAck: true}, 10*(tag+1))
		}
		r.Wrote(taken, io.ErrClosedPipe)
		r.Add(&session.Event{Channel: 1, Tag: 4, NoAck: true}, 0)
		r.Tell(true, s)
		if !slices.Equal(s.log, want) {
			t.Errorf("after %d bytes: %q, want %q", taken, s.log, want)
		}
	}
}

// laggingClient is a socket whose client receives the output late, and the session that hears the reports about it.
type laggingClient struct {
	Session
	t              *testing.T
	sent, received int
	ends           [3][]int // by channel and tag-1: the bytes that a no-ack delivery needs; 0 for another
	reported       [3]int
	asked          bool // ReportSoon was called
}

func (c *laggingClient) Unreceived() int { return c.sent - c.received }
func (c *laggingClient) ReportSoon()     { c.asked = true }
func (c *laggingClient) AwaitReceipt()   {}

func (c *laggingClient) Written(channel uint16, tag uint64) error {
	if end := slices.Max(c.ends[channel][:tag]); end > c.received {
		c.t.Fatalf("tag %d of channel %d is reported with %d of %d bytes", tag, channel, c.received, end)
	}
	c.reported[channel] = int(tag)
	return nil
}

func (c *laggingClient) write(r *Reports, random *rand.Rand) {
	unwritten := 0
	for range random.IntN(400) {
		channel := uint16(random.IntN(len(c.ends)))
		e := &session.Event{Channel: channel, Tag: uint64(len(c.ends[channel]) + 1), NoAck: channel == 0 || random.IntN(2) == 0}
		e.Size = uint32(1 + random.IntN(200))
		unwritten += int(e.Size)
		r.Add(e, unwritten)
		c.ends[channel] = append(c.ends[channel], 0)
		if e.NoAck {
			c.ends[channel][e.Tag-1] = c.sent + unwritten
		}
	}
	c.sent += unwritten
	r.Wrote(unwritten, nil)
}

func TestANoAckDeliveryIsReportedOnceTheClientsHostHasIt(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := &laggingClient{t: t}
		r := &Reports{Socket: c}
		for range 60 {
			c.write(r, random)
			if random.IntN(8) == 0 {
				c.received += random.IntN(c.Unreceived() + 1)
			}
			c.asked = false
			r.Tell(random.IntN(10) == 0, c)
			for channel, ends := range c.ends {
				if waiting := len(ends) - c.reported[channel]; waiting >= reportCount && !c.asked {
					t.Fatalf("seed %d: %d deliveries wait for a report, and no check is due", seed, waiting)
				}
			}
		}
		c.received = c.sent
		left := r.Tell(true, c)
		if want := [3]int{len(c.ends[0]), len(c.ends[1]), len(c.ends[2])}; left || c.reported != want {
			t.Fatalf("seed %d: the last reports are %v, want %v", seed, c.reported, want)
		}
	}
}
