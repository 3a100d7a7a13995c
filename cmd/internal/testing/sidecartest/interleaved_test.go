package sidecartest

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

const (
	interleavedLimit = 8 << 20
	// unstorableBytes is about the part of each incomplete message that no node can store.
	unstorableBytes = 100_000
)

// interleaver connects, and returns the steps of publishing so many messages to "q" at once. heard returns the broker's frames.
type interleaver func(s *site, count int) (begin, end func(), heard func() string)

var interleavers = map[string]interleaver{
	"properties of AMQP 0-9-1": func(s *site, count int) (begin, end func(), heard func() string) {
		headers := table("h", strings.Repeat("x", unstorableBytes))
		properties := append(binary.BigEndian.AppendUint32([]byte{0x20, 0}, uint32(len(headers))), headers...)
		c := s.newClient(s.address)
		c.open(uint16(count + 1))
		c.flush()
		time.Sleep(time.Second)
		begin = func() {
			c.beginLarge(count, 10, properties)
			c.flush()
		}
		return begin, func() { c.continueLarge(count, 10, 0, 10) }, c.take
	},
	"properties of AMQP 1.0": func(s *site, count int) (begin, end func(), heard func() string) {
		properties := amqp10.Map{{Key: "h", Value: strings.Repeat("x", unstorableBytes)}}
		m := amqp10.AppendSection(nil, amqp10.SectionApplicationProperties, properties)
		return s.interleave10(count, amqp10.AppendSection(m, amqp10.SectionData, amqp10.Binary("body")), false)
	},
	"a transaction of AMQP 1.0": func(s *site, count int) (begin, end func(), heard func() string) {
		return s.interleave10(count, amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(make([]byte, unstorableBytes))), true)
	},
}

func (s *site) interleave10(count int, m []byte, transacted bool) (begin, end func(), heard func() string) {
	c := s.dial10(s.address, &wire.Open{ContainerID: "interleaving", MaxFrameSize: 128 << 10, ChannelMax: 10})
	var links []*link10
	var coordinator *link10
	c.act(func() {
		session := c.begin(0, 100)
		coordinator = c.coordinator(session, 0)
		for i := range count {
			to := wire.Append(nil, &wire.Target{Address: encodedText("/queues/q")})
			links = append(links, c.attach(session, &wire.Attach{Name: fmt.Sprint(i), Handle: uint32(i + 1), Target: to}))
		}
	})
	if transacted {
		c.act(func() { c.control(coordinator, &wire.Declare{}) })
	}
	begin = func() {
		c.mu.Lock()
		for _, l := range links {
			c.beginTransfer(l, m, false, false, c.state())
		}
		c.mu.Unlock()
		c.flush()
	}
	return begin, func() {
		c.act(func() {
			for _, l := range links {
				l.sendFrames(len(l.unsent))
			}
			if transacted {
				c.control(coordinator, &wire.Discharge{TransactionID: c.declared[0]})
			}
		})
	}, c.take
}

func withEachInterleaver(t *testing.T, test func(*site, interleaver)) {
	for name, connect := range interleavers {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.startSidecar(sidecar.Options{MemoryLimit: interleavedLimit})
				s.bystander().declare("q")
				test(s, connect)
			})
		})
	}
}

func (s *site) wantCount(queue string, count int) {
	s.Helper()
	if got := len(s.bystander().takeAll(queue)); got != count {
		s.Errorf("%d of %d messages", got, count)
	}
}

func TestInterleavedMessagesOfSeveralConnectionsTakeTurns(t *testing.T) {
	const connections, count = 4, 60
	withEachInterleaver(t, func(s *site, connect interleaver) {
		var sent sync.WaitGroup
		measured := make(chan struct{})
		for range connections {
			begin, end, _ := connect(s, count)
			sent.Go(func() {
				begin()
				<-measured
				end()
			})
		}
		time.Sleep(time.Second)
		s.application().declare("other").publish("other", 0, 1)
		s.wantNumbers("other", 0, 1)
		if used := s.sidecar.Stats().BufferedBytes; used > interleavedLimit*5/4 {
			s.Errorf("the sidecar holds %d bytes", used)
		}
		close(measured)
		sent.Wait()
		time.Sleep(8 * time.Second)
		s.wantCount("q", connections*count)
	})
}

func TestATurnLastsUntilItsMessagesAreStored(t *testing.T) {
	const connections, count = 4, 60
	withEachInterleaver(t, func(s *site, connect interleaver) {
		var sent sync.WaitGroup
		outage := make(chan struct{})
		for range connections {
			begin, end, _ := connect(s, count)
			sent.Go(func() {
				<-outage
				begin()
				end()
			})
		}
		s.relay.set(cutAll)
		close(outage)
		time.Sleep(15 * time.Second)
		if used := s.sidecar.Stats().BufferedBytes; used > interleavedLimit*5/4 {
			s.Errorf("the sidecar holds %d bytes", used)
		}
		s.relay.set(nil)
		sent.Wait()
		time.Sleep(30 * time.Second)
		s.wantCount("q", connections*count)
	})
}

func TestAnIdleConnectionLosesItsTurn(t *testing.T) {
	const count = 35
	withEachInterleaver(t, func(s *site, connect interleaver) {
		beginIdle, endIdle, _ := connect(s, count)
		begin, end, _ := connect(s, count)
		beginIdle()
		time.Sleep(time.Second)
		begin()
		end()
		time.Sleep(15 * time.Second)
		s.wantCount("q", count)
		endIdle()
		time.Sleep(5 * time.Second)
		s.wantCount("q", count)
	})
}

func TestInterleavedMessagesBeyondTheLimitCloseOneConnection(t *testing.T) {
	withEachInterleaver(t, func(s *site, connect interleaver) {
		other := s.application()
		begin, _, heard := connect(s, 100)
		begin()
		time.Sleep(15 * time.Second)
		if text := heard(); !strings.Contains(text, "raise --memory-limit") {
			s.Errorf("the application has heard:\n%.2000s", text)
		}
		other.wantOpen()
		if stats := s.sidecar.Stats(); stats.Refused != 1 || stats.BufferedBytes > interleavedLimit/8 {
			s.Errorf("%+v", stats)
		}
	})
}

// attachMany connects, and attaches 1,500 links. It returns the number of those that the sidecar refuses.
func (s *site) attachMany() (c *peer10, refused int) {
	const sessions, links = 15, 100
	c = s.dial10(s.address, &wire.Open{ContainerID: "many", MaxFrameSize: 32 << 10, ChannelMax: sessions})
	heard := c.act(func() {
		to := wire.Append(nil, &wire.Target{Address: encodedText("/exchanges/amq.direct/key")})
		for channel := range uint16(sessions) {
			session := c.begin(channel, 100)
			for handle := range uint32(links) {
				c.attach(session, &wire.Attach{Name: fmt.Sprint(channel, ".", handle), Handle: handle, Target: to})
			}
		}
	})
	time.Sleep(5 * time.Second)
	return c, strings.Count(heard+c.take(), "no memory for a further link")
}

func TestTheLinksOfAllConnectionsShareTheMemoryLimit(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		var all []*peer10
		for i := range 5 { // 22 MiB have room for about 7,300 links
			c, refused := s.attachMany()
			all = append(all, c)
			if (refused > 0) != (i == 4) {
				s.Errorf("%d links of connection %d are refused", refused, i)
			}
		}
		s.must(all[0].Close())
		time.Sleep(time.Second)
		if _, refused := s.attachMany(); refused > 0 {
			s.Errorf("%d links are refused after a connection has closed", refused)
		}
	})
}
