package sidecartest

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

func TestLargeDeliveriesOfAMQP10ShareTheMemoryLimit(t *testing.T) {
	const count = 10
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		s.bystander().declare("q")
		all := map[*peer10]*link10{}
		for range count {
			c, l := s.behindWindow(s.address, "q", 0)
			all[c] = l
		}
		s.fill("q", count, 1<<20)
		time.Sleep(5 * time.Second)
		s.wantWithinMemoryLimit()
		got := 0
		for range 2 { // a message can wait for a client whose window opens later
			for c, l := range all {
				got += c.openWindow(l)
			}
		}
		if stats := s.sidecar.Stats(); got != count || stats.BufferedBytes > 0 {
			s.Errorf("%d of %d messages, and %+v", got, count, stats)
		}
	})
}

func TestLargePublishesOfAMQP10ShareTheMemoryLimit(t *testing.T) {
	const count, limit = 10, 4 * memoryLimit
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: limit})
		s.bystander().declare("q")
		var senders []sender10
		for range count {
			senders = append(senders, s.unbuffered10().sender("/queues/q", presettled))
		}
		s.relay.set(cutAll)
		var published sync.WaitGroup
		var taken atomic.Int64
		for i, sender := range senders {
			m := amqp10.NewMessage(make([]byte, limit/5))
			if i == 0 { // its size is unknown until its end
				m = &amqp10.Message{Value: m.GetData()}
			}
			published.Go(func() {
				if err := sender.Send(s.soon(), m, nil); err != nil {
					s.Error(err)
				}
				taken.Add(1)
			})
		}
		time.Sleep(time.Second)
		if n := taken.Load(); n < 1 || n > 2 {
			s.Errorf("the sidecar has taken %d messages of a fifth of its limit", n)
		}
		s.relay.set(nil)
		published.Wait()
		time.Sleep(5 * time.Second)
		if got := len(s.bystander().takeAll("q")); got != count {
			s.Errorf("%d of %d messages", got, count)
		}
	})
}

func TestStreamsOfAMQP10ShareTheMemoryLimit(t *testing.T) {
	const links, count, size = 20, 20, 50_000
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		_, err := s.bystander().QueueDeclare("stream", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		s.must(err)
		s.fill("stream", count, size)
		var mu sync.Mutex
		fetched := 0
		s.relay.set(func(_ *link, f *wire.Frame, _ bool) verdict {
			mu.Lock()
			defer mu.Unlock()
			fetched += len(f.Payload)
			return pass
		})
		a := s.application10()
		var last receiver10
		for range links {
			first := amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")
			last = a.receiver("stream", amqp10.ReceiverOptions{Credit: 1, Filters: []amqp10.LinkFilter{first}})
		}
		time.Sleep(time.Second)
		mu.Lock()
		if used := s.sidecar.Stats().BufferedBytes; fetched > memoryLimit*5/4 || used == 0 {
			s.Errorf("the sidecar has fetched %d bytes, and counts %d", fetched, used)
		}
		mu.Unlock()
		for range count {
			m, err := last.Receive(s.soon(), nil)
			s.must(err)
			last.accept(m)
		}
		s.must(a.conn.Close())
		time.Sleep(time.Second)
		if stats := s.sidecar.Stats(); stats.BufferedBytes != 0 {
			s.Errorf("%+v", stats)
		}
	})
}
