package sidecartest

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// unread returns a client whose socket has no buffer, and who reads nothing after the handshake.
func (s *site) unread() *client {
	nc, err := s.sidecar.Dial("", "")
	s.must(err)
	c := greet(nc)
	awaitOpen := make([]byte, 4096)
	for range 3 {
		_, err := nc.Read(awaitOpen)
		s.must(err)
	}
	c.open(1)
	c.send(1, &wire.QueueDeclare{Queue: "q", Durable: true})
	return c
}

func (c *client) publishMany(count int) {
	body := bytes.Repeat([]byte("x"), 100_000)
	for range count {
		c.send(1, &wire.BasicPublish{RoutingKey: []byte("q")})
		c.out = wire.AppendBody(wire.AppendHeader(c.out, 1, 60, uint64(len(body)), []byte{0, 0}), 1, body)
		c.flush()
	}
}

func TestAnApplicationThatReadsNothingCanPublishAndSurvivesARestart(t *testing.T) {
	withSite(t, func(s *site) {
		const count = 300 // more than both windows
		// The node delivers 8 MiB without a receipt. The sidecar's blocked write can hold as much again.
		const delivered = 2 * (8<<20/100_000 + 1)
		c := s.unread()
		c.send(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		c.publishMany(count)
		s.restart()
		time.Sleep(time.Minute)
		q, err := s.bystander().QueueDeclarePassive("q", true, false, false, false, nil)
		if err != nil || q.Messages < count-delivered {
			s.Errorf("only %d messages wait in the queue: %v", q.Messages, err)
		}
		go c.read()
		time.Sleep(time.Second)
		if got := strings.Count(c.take(), "false q xxx"); got != count {
			s.Errorf("%d of %d first deliveries", got, count)
		}
	})
}

func TestTheSidecarStopsReadingDuringAnOutage(t *testing.T) {
	withSite(t, func(s *site) {
		c := s.unread()
		nodetest.Stop(s.T, s.n)
		go c.publishMany(120)
		time.Sleep(time.Second)
		if kept := s.sidecar.Stats().BufferedBytes; kept < 7<<20 || kept > 9<<20 {
			s.Errorf("the sidecar has %d bytes", kept)
		}
		s.n = s.start(s.settings)
		time.Sleep(3 * time.Second)
		q, err := s.application().QueueDeclarePassive("q", true, false, false, false, nil)
		if err != nil || q.Messages != 120 {
			s.Errorf("%d messages: %v", q.Messages, err)
		}
	})
}

func TestRequestsThatChangeNothingNeedNoEntryOfTheirOwn(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		home, _ := s.n.VhostHome("/")
		replica, _ := s.n.Groups().Local(home.Group)
		before, _ := replica.State.Applied()
		for range 50 {
			ch, err := a.declare("q").conn.Channel()
			s.must(err)
			_, _, err = ch.Get("q", false)
			s.must(err)
			s.must(ch.Close())
		}
		if after, _ := replica.State.Applied(); after-before > 20 {
			s.Errorf("200 requests took %d entries", after-before)
		}
	})
}

func TestBadInputClosesOnlyItsOwnConnection(t *testing.T) {
	withSite(t, func(s *site) {
		other := s.application().declare("q")
		for input, want := range map[string]string{
			"\x09garbage":                                      "501",
			"\x01\x00\x01\xff\xff\xff\xff":                     "501",
			"\x08\x00\x01\x00\x00\x00\x00\xce":                 "501",
			"\x01\x00\x00\x00\x00\x00\x04\xf0\x00\x00\x03\xce": "503", // a receipt
			"\x03\x00\x01\x00\x00\x00\x01x\xce":                "505",
			"\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x32\xce": "502", // a truncated close
			"\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x33\xce": "503",
		} {
			c := s.newClient(s.address)
			c.open(1)
			c.send(1, &wire.BasicPublish{RoutingKey: []byte("q")})
			c.out = append(wire.AppendBody(wire.AppendHeader(c.out, 1, 60, 1, []byte{0, 0}), 1, []byte("0")), input...)
			c.flush()
			s.wantNumbers("q", 0, 1)
			if got := c.take(); !strings.Contains(got, "ReplyCode:"+want) {
				s.Errorf("%q was answered by\n%s", input, got)
			}
		}
		other.declare("q")
		s.awaitSessions(1)
	})
}

// Whatever the frames of the extension say, neither side may panic, hang or harm another connection.
func TestDamagedFramesOfTheExtensionHarmNoOtherConnection(t *testing.T) {
	withSite(t, func(s *site) {
		other := s.application()
		_, err := other.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		s.must(err)
		other.publish("s", 0, 5)
		r := rand.New(rand.NewPCG(*firstSeed, 3))
		began := map[*link]bool{}
		s.relay.set(func(l *link, f *wire.Frame, _ bool) verdict {
			began[l] = began[l] || !l.open
			switch {
			case !began[l] || methodOf(f).Class() != 0xF000 || methodOf(f) == idResumed || r.IntN(3) > 0:
			case methodOf(f) == idMark && r.IntN(2) == 0:
				return cutAfter
			case methodOf(f) != idHello:
				f.Payload[4+r.IntN(len(f.Payload)-4)] = byte(r.Uint32())
			}
			return pass
		})
		// The scheduler decides which frames are damaged, and only some damage ends a connection.
		for i := uint64(0); i < 5**programs || (s.sidecar.Stats().Lost == 0 && i < 2000); i++ {
			c := s.newClient(s.address)
			c.open(1)
			c.send(1, &wire.BasicQos{PrefetchCount: 2})
			c.send(1, &wire.BasicConsume{Queue: "s", Arguments: table("x-stream-offset", "first")})
			for range 4 {
				c.flush()
				time.Sleep(50 * time.Millisecond)
				c.send(1, &wire.BasicAck{Multiple: true})
			}
			_ = c.Close()
		}
		s.relay.set(nil)
		time.Sleep(time.Minute)
		other.declare("q")
		if stats := s.sidecar.Stats(); stats.Protected != 1 || stats.Lost == 0 || s.sessions() != 1 {
			s.Errorf("%d sessions, and %+v", s.sessions(), stats)
		}
	})
}

func TestOtherTrafficIsForwarded(t *testing.T) {
	withSite(t, func(s *site) {
		nc := s.connect(s.address)
		_, err := nc.Write([]byte("AMQP\x01\x01\x00\x0a"))
		s.must(err)
		if answer, err := io.ReadAll(nc); err != nil || !bytes.HasPrefix(answer, []byte("AMQP")) {
			s.Errorf("AMQP 0-10 got %q and %v, and not the node's protocol header", answer, err)
		}
	})
}

func TestRefusalsReachTheApplicationUnchanged(t *testing.T) {
	withSite(t, func(s *site) {
		for _, url := range []string{"amqp://guest:wrong@ADDRESS", "amqp://guest:guest@ADDRESS/missing"} {
			_, want := nodetest.DialConfig(strings.Replace(url, "ADDRESS", s.direct(), 1), amqp.Config{})
			_, got := nodetest.DialConfig(strings.Replace(url, "ADDRESS", s.address, 1), amqp.Config{})
			if got == nil || want == nil || got.Error() != want.Error() {
				s.Errorf("%s: %v, want %v", url, got, want)
			}
		}
	})
}

func TestAnAlarmReachesTheApplicationAcrossRestarts(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		notices := a.conn.NotifyBlocked(make(chan amqp.Blocking, 10))
		s.setAlarm(true)
		a.publish("q", 0, 3)
		blocked := <-notices
		nodetest.Stop(s.T, s.n)
		s.alarm.Store(false)
		s.n = s.start(s.settings)
		s.wantNumbers("q", 0, 3)
		if unblocked := <-notices; !blocked.Active || unblocked.Active || len(notices) > 0 {
			s.Errorf("%+v, %+v and %d more", blocked, unblocked, len(notices))
		}
	})
}

func TestAHealthyConnectionIsNeverResumed(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		for _, pause := range []time.Duration{100 * time.Millisecond, 900 * time.Millisecond, 30 * time.Second} {
			for range max(5*time.Second/pause, 1) {
				a.publish("q", 0, 1)
				time.Sleep(pause)
			}
		}
		if stats := s.sidecar.Stats(); stats.Resumes != 0 || stats.Protected != 1 {
			s.Errorf("%+v", stats)
		}
	})
}
