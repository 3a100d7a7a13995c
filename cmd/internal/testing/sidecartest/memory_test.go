package sidecartest

import (
	"encoding/binary"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

const memoryLimit = 4 << 20

func (s *site) wantWithinMemoryLimit() {
	s.Helper()
	if used := s.sidecar.Stats().BufferedBytes; used < memoryLimit/8 || used > memoryLimit*5/4 {
		s.Errorf("the sidecar buffers %d bytes with a limit of %d", used, memoryLimit)
	}
}

func TestConsumersThatDoNotReadShareTheMemoryLimit(t *testing.T) {
	for size, count := range map[int]int{20_000: 700, 1 << 20: 12} {
		withSite(t, func(s *site) {
			s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
			var busy []*client
			for range 10 {
				c := s.unread()
				c.send(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
				c.flush()
				busy = append(busy, c)
			}
			time.Sleep(2 * time.Second)
			b := s.bystander()
			for range count {
				s.must(b.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, size)}))
			}
			time.Sleep(10 * time.Second)
			s.wantWithinMemoryLimit()
			prompt := s.application().declare("other")
			prompt.publish("other", 0, 1)
			prompt.next(prompt.consume("other", true))
			for _, c := range busy {
				go c.read()
			}
			time.Sleep(3 * time.Second)
			got := 0
			for _, c := range busy {
				got += strings.Count(c.take(), "false q ")
			}
			if stats := s.sidecar.Stats(); got != count || stats.Resumes > 0 || stats.BufferedBytes > 0 {
				s.Errorf("%d of %d messages, and %+v", got, count, stats)
			}
		})
	}
}

func TestConsumersThatDoNotReadDelayNoSmallerDelivery(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: 2 * memoryLimit})
		for range 6 {
			c := s.unread()
			c.send(1, &wire.BasicQos{PrefetchCount: 1})
			c.send(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
			c.flush()
		}
		b := s.bystander().declare("other")
		for range 6 {
			s.must(b.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, 1<<20)}))
		}
		time.Sleep(3 * time.Second)
		s.must(b.Publish("", "other", false, false, amqp.Publishing{Body: make([]byte, 300_000)}))
		prompt := s.application()
		prompt.next(prompt.consume("other", true))
	})
}

func TestLargePublishesShareTheMemoryLimit(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		var all []*application
		for range 12 {
			all = append(all, s.application().declare("q"))
		}
		nodetest.Stop(s.T, s.n)
		var published sync.WaitGroup
		for i, a := range all {
			size := 1 << 20
			if i == len(all)-1 { // such a message passes alone
				time.Sleep(time.Second)
				size = 2 * memoryLimit
			}
			s.must(a.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, size)}))
			published.Go(a.wantOpen)
		}
		time.Sleep(time.Second)
		s.wantWithinMemoryLimit()
		s.n = s.start(s.settings)
		published.Wait()
		if got := len(all[0].takeAll("q")); got != len(all) {
			s.Errorf("%d of %d messages", got, len(all))
		}
	})
}

func TestAStalledLargePublishDelaysNoOther(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		stalled := s.application().declare("q")
		frames := wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte("q")})
		frames = append(frames, byte(wire.FrameHeader), 0, 1, 0, 0, 0, 14, 0, 60, 0, 0)
		frames = append(binary.BigEndian.AppendUint64(frames, memoryLimit), 0, 0, 0xce)
		_, err := stalled.socket.Write(frames)
		s.must(err)
		time.Sleep(time.Second)
		s.must(s.application().Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, 1<<20)}))
		time.Sleep(3 * time.Second)
		s.bystander().take("q")
	})
}

func TestFewAutomaticallyAcknowledgedMessagesAreUnderWay(t *testing.T) {
	withSite(t, func(s *site) {
		c, b := s.unread(), s.bystander().declare("q")
		c.send(1, &wire.BasicConsume{Queue: "q", NoAck: true})
		c.flush()
		for range 60 {
			s.must(b.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, 100<<10)}))
		}
		time.Sleep(3 * time.Second)
		if got := s.sidecar.Stats().BufferedBytes; got == 0 || got > 3<<20 {
			s.Errorf("the sidecar holds %d bytes", got)
		}
	})
}
