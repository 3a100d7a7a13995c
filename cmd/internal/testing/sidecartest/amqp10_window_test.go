package sidecartest

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// act sends the frames that write makes, and returns those that arrive within a second.
func (c *peer10) act(write func()) string {
	c.mu.Lock()
	write()
	c.mu.Unlock()
	c.flush()
	time.Sleep(time.Second)
	return c.take()
}

// behindWindow returns a client whose receiver has credit, in a session whose window takes one frame.
func (s *site) behindWindow(address, queue string, settleMode uint8) (c *peer10, l *link10) {
	c = s.dial10(address, &wire.Open{ContainerID: "narrow", MaxFrameSize: 32 << 10, ChannelMax: 10})
	c.act(func() {
		source := wire.Append(nil, &wire.Source{Address: encodedText("/queues/" + queue)})
		l = c.attach(c.begin(0, 1), &wire.Attach{Name: "jobs", Source: source, SenderSettleMode: settleMode})
		c.flow(l.session10, l, 1000, false, false)
	})
	return c, l
}

// openWindow returns the number of messages that arrive afterwards.
func (c *peer10) openWindow(l *link10) int {
	return strings.Count(c.act(func() {
		l.window = 1 << 20
		c.flow(l.session10, nil, 0, false, false)
	}), "message settled")
}

func (s *site) fill(queue string, count, size int) {
	b := s.bystander()
	for range count {
		s.must(b.Publish("", queue, false, false, amqp.Publishing{Body: make([]byte, size)}))
	}
	b.wantOpen()
}

func TestAClosedWindowStopsNoOutcome(t *testing.T) {
	for size, count := range map[int]int{100_000: 80, memoryLimit: 5} {
		withSite(t, func(s *site) {
			s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
			s.bystander().declare("jobs", "results")
			s.fill("jobs", count, size)
			c, jobs := s.behindWindow(s.address, "jobs", 0)
			var results *link10
			c.act(func() {
				target := wire.Append(nil, &wire.Target{Address: encodedText("/queues/results")})
				results = c.attach(jobs.session10, &wire.Attach{Name: "results", Handle: 1, Target: target})
				jobs.window = 0
			})
			time.Sleep(5 * time.Second)
			result := amqp10.AppendSection(nil, amqp10.SectionValue, "done")
			if heard := c.act(func() { c.transfer(results, result, false, false, nil) }); !strings.Contains(heard, "outcome of 0") {
				s.Errorf("with jobs of %d bytes, the worker has heard %q", size, heard)
			}
			if used := s.sidecar.Stats().BufferedBytes; used > int64(memoryLimit+2*size) {
				s.Errorf("the sidecar buffers %d bytes", used)
			}
			if got := c.openWindow(jobs); got != count {
				s.Errorf("%d of %d jobs", got, count)
			}
		})
	}
}

func TestAPresettledLinkHasNoConsumerTimeout(t *testing.T) {
	withSite(t, func(s *site) {
		_, err := s.bystander().QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-consumer-timeout": 1000})
		s.must(err)
		s.fill("jobs", 5, 40_000)
		c, jobs := s.behindWindow(s.address, "jobs", 1)
		time.Sleep(10 * time.Second)
		if got := c.openWindow(jobs); got != 5 {
			s.Errorf("%d of 5 messages", got)
		}
		s.wantNumbers("jobs", 0, 0)
	})
}
