package sidecartest

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

const heartbeat = 2 * time.Second

// tap watches a client's socket, and can drop the client's heartbeats.
type tap struct {
	net.Conn
	heard       atomic.Int64 // Unix milliseconds
	ended, mute atomic.Bool
}

func (c *tap) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.heard.Store(time.Now().UnixMilli())
	c.ended.Store(err != nil)
	return n, err
}

func (c *tap) Write(b []byte) (int, error) {
	const heartbeatBytes = 8 // in both versions of AMQP; the other protocols need less
	if c.mute.Load() && len(b) <= heartbeatBytes {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *tap) discard() {
	for b := make([]byte, 1024); !c.ended.Load(); {
		_, _ = c.Read(b) // Read records the end
	}
}

func (s *site) dialTapped(address string) (*tap, *amqp.Channel) {
	c := &tap{Conn: s.connect(address)}
	conn, err := amqp.DialConfig("amqp://"+address, amqp.Config{
		Heartbeat: heartbeat, Dial: func(_, _ string) (net.Conn, error) { return c, nil },
	})
	s.must(err)
	ch, err := conn.Channel()
	s.must(err)
	return c, ch
}

// oneWayClients each connect with heartbeats. They return a function that publishes to the queue q, and asks for no answer.
var oneWayClients = map[string]func(s *site, address string) (c *tap, publish func()){
	"AMQP 0-9-1": func(s *site, address string) (*tap, func()) {
		c, ch := s.dialTapped(address)
		return c, func() { s.must(ch.Publish("", "q", false, false, amqp.Publishing{})) }
	},
	"AMQP 1.0": func(s *site, address string) (*tap, func()) {
		c := &tap{Conn: s.connect(address)}
		conn, err := amqp10.NewConn(s.Context(), c, &amqp10.ConnOptions{
			SASLType: amqp10.SASLTypePlain("guest", "guest"), IdleTimeout: 2 * heartbeat,
		})
		s.must(err)
		session, err := conn.NewSession(s.Context(), nil)
		s.must(err)
		sender, err := session.NewSender(s.Context(), "/queues/q", &amqp10.SenderOptions{
			SettlementMode: amqp10.SenderSettleModeSettled.Ptr(),
		})
		s.must(err)
		return c, func() { go sender.Send(s.Context(), amqp10.NewMessage([]byte("x")), nil) } //nolint:errcheck // the test counts them
	},
	"STOMP": func(s *site, _ string) (*tap, func()) {
		c := &tap{Conn: s.connect(nodetest.Address(s.n, "stomp"))}
		go c.discard()
		send := func(frame string) {
			_, err := c.Write([]byte(frame + "\x00"))
			s.must(err)
		}
		send("CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\nheart-beat:2000,2000\n\n")
		return c, func() { send("SEND\ndestination:/amq/queue/q\n\nx") }
	},
	"MQTT": func(s *site, _ string) (*tap, func()) { // the broker only answers pings
		client := mqtttest.Dial(s.T, s.n, mqtttest.Options{ID: "device", User: "guest", Password: "guest", KeepAlive: 3})
		s.must(client.SetDeadline(time.Time{}))
		c := &tap{Conn: client.Conn}
		go c.discard()
		const ping = 0xc0
		return c, func() { client.Publish(mqtttest.Message{Topic: "q"}).Send(ping, "") }
	},
}

// onBothPaths runs a test with the address of the node, and with that of the sidecar unless direct is set.
func onBothPaths(t *testing.T, name string, direct bool, test func(s *site, address string)) {
	prepare := func(s *site) {
		addresses := nodetest.Addresses(s.T, 2)
		s.settings.STOMP, s.settings.MQTT = addresses[0], addresses[1]
		s.settings.HeartbeatSeconds = 4
	}
	t.Run(name+", direct", func(t *testing.T) { withPreparedSite(t, prepare, func(s *site) { test(s, s.direct()) }) })
	if !direct {
		t.Run(name+", sidecar", func(t *testing.T) { withPreparedSite(t, prepare, func(s *site) { test(s, s.address) }) })
	}
}

func (s *site) wantMessages(n int) {
	s.Helper()
	if got := len(s.bystander().drain("q")); got != n {
		s.Errorf("the queue has %d of %d messages", got, n)
	}
}

func (s *site) wantEnded(c *tap, after time.Duration, ended bool) {
	s.Helper()
	time.Sleep(after)
	if c.ended.Load() != ended {
		s.Fatalf("after %v, the connection has ended: %v", after, !ended)
	}
}

func TestAPublisherGetsHeartbeatsAndNeedsNoneWhileItIsBlocked(t *testing.T) {
	for protocol, connect := range oneWayClients {
		onBothPaths(t, protocol, !strings.HasPrefix(protocol, "AMQP"), func(s *site, address string) {
			s.must(s.bystander().declare("q").QueueBind("q", "q", "amq.topic", false, nil))
			c, publish := connect(s, address)
			for range 25 {
				publish()
				time.Sleep(200 * time.Millisecond)
				if silence := time.Since(time.UnixMilli(c.heard.Load())); silence > heartbeat {
					s.Fatalf("the broker has been silent for %v", silence)
				}
			}
			s.setAlarm(true)
			c.mute.Store(true)
			publish()
			s.wantEnded(c, 5*heartbeat, false)
			s.setAlarm(false)
			s.wantEnded(c, heartbeat, false)
			s.wantEnded(c, 2*heartbeat, true)
			s.wantMessages(26)
		})
	}
}

func TestASilentClientThatWaitsForNothingIsDroppedDuringAnAlarm(t *testing.T) {
	for name, last := range map[string][]byte{
		"idle":             nil,
		"within a message": wire.AppendMethod(nil, 1, &wire.BasicPublish{}),
	} {
		onBothPaths(t, name, false, func(s *site, address string) {
			c, _ := s.dialTapped(address)
			c.mute.Store(true)
			_, err := c.Write(last)
			s.must(err)
			time.Sleep(100 * time.Millisecond)
			s.setAlarm(true)
			s.wantEnded(c, 3*heartbeat, true)
		})
	}
}

func TestASilentPublisherOutlastsAnOutageBehindTheSidecar(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("q")
		c, publish := oneWayClients["AMQP 0-9-1"](s, s.address)
		c.mute.Store(true)
		s.relay.set(cutAll)
		publish()
		s.wantEnded(c, 5*heartbeat, false)
		s.relay.set(nil)
		s.wantEnded(c, heartbeat, false)
		s.wantMessages(1)
	})
}

func TestAnAbsentStandbyCostsNoConnectionAndNoDelivery(t *testing.T) {
	testAbsentStandby(t, "5s")
	testAbsentStandby(t, "60s") // publishers are never blocked
}

func testAbsentStandby(t *testing.T, maxLag string) {
	onBothPaths(t, maxLag, false, func(s *site, address string) {
		a := s.bystander()
		_, err := a.QueueDeclare("q", true, false, false, false, amqp.Table{"x-consumer-timeout": 8000})
		s.must(err)
		a.publish("q", 0, 1)
		nodetest.Call(s.T, s.n, "PUT", "/api/policies/%2F/sync",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-max-lag":"`+maxLag+`"}}`, 201)
		s.addStandby(false)
		c, ch := s.dialTapped(address)
		nodetest.Stop(s.T, s.standby)
		c.mute.Store(true)
		go func() {
			if d, _, err := ch.Get("q", false); err == nil {
				c.mute.Store(false)
				_ = d.Ack(false) // the message would remain
			}
		}()
		s.wantEnded(c, 15*time.Second, false)
		s.standby = s.start(s.otherSettings)
		s.wantEnded(c, 5*time.Second, false)
		s.must(ch.Qos(1, 0, false))
		s.wantMessages(0)
	})
}

func TestADelayQueueOutlastsTheBlockOfItsPublisher(t *testing.T) {
	onBothPaths(t, "alarm", false, func(s *site, address string) {
		s.bystander().declare("q")
		s.setAlarm(true)
		a := s.applicationAt(address, nil)
		_, err := a.QueueDeclare("delay", true, false, false, false, amqp.Table{
			"x-message-ttl": 1000, "x-expires": 3000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q",
		})
		s.must(err)
		a.publish("delay", 0, 1)
		time.Sleep(8 * time.Second)
		s.setAlarm(false)
		time.Sleep(8 * time.Second)
		s.wantMessages(1)
		nodetest.Call(s.T, s.n, "GET", "/api/queues/%2F/delay", "", 404)
	})
}

// php-amqplib throws an exception at a publish on a connection that it believes to be blocked.
func TestAWorkerIsUnblockedBeforeItsNextJob(t *testing.T) {
	onBothPaths(t, "alarm", false, func(s *site, address string) {
		a := s.applicationAt(address, nil).declare("jobs", "q")
		notices := a.conn.NotifyBlocked(make(chan amqp.Blocking, 100))
		a.publish("jobs", 0, 5)
		s.must(a.Qos(1, 0, false))
		s.setAlarm(true)
		jobs := a.consume("jobs", false)
		job := a.next(jobs)
		for range 4 {
			a.publish("q", 0, 1)
			s.must(job.Ack(false))
			job = a.next(jobs)
			var states []bool
			for len(notices) > 0 {
				states = append(states, (<-notices).Active)
			}
			if fmt.Sprint(states) != "[true false]" {
				s.Fatalf("between two jobs, the connection was blocked: %v", states)
			}
		}
	})
}

func TestABlockedConsumerTimesOutAMinuteLater(t *testing.T) {
	for _, confirms := range []bool{true, false} {
		onBothPaths(t, fmt.Sprint("confirms ", confirms), false, func(s *site, address string) {
			a := s.applicationAt(address, nil)
			_, err := a.QueueDeclare("q", true, false, false, false, amqp.Table{"x-consumer-timeout": 5000})
			s.must(err)
			a.publish("q", 0, 1)
			a.next(a.consume("q", false))
			if confirms {
				s.must(a.Confirm(false))
			}
			s.setAlarm(true)
			s.must(a.Publish("", "results", false, false, amqp.Publishing{}))
			time.Sleep(8 * time.Second)
			s.wantMessages(0)
			time.Sleep(time.Minute)
			s.wantMessages(1)
			s.setAlarm(false)
		})
	}
}

func TestAnMQTTPublisherHearsFromANodeThatHasStoppedReading(t *testing.T) {
	onBothPaths(t, "alarm", true, func(s *site, address string) {
		c, _ := oneWayClients["MQTT"](s, address)
		s.setAlarm(true)
		packet := "\x30\x80\x08\x00\x01t" + strings.Repeat("x", 1021)
		go c.Write([]byte(strings.Repeat(packet, 3000))) //nolint:errcheck // it may end with the connection
		s.wantEnded(c, 5*heartbeat, false)
		if silence := time.Since(time.UnixMilli(c.heard.Load())); silence > heartbeat {
			s.Errorf("the broker has been silent for %v", silence)
		}
		s.setAlarm(false)
	})
}

func TestSTOMPSendsBeforeADisconnectOutlastAnAlarm(t *testing.T) {
	for _, alarm := range []time.Duration{0, 3 * heartbeat} { // a heartbeat finds the socket closed
		onBothPaths(t, alarm.String(), true, func(s *site, address string) {
			s.bystander().declare("q")
			s.setAlarm(true)
			c, publish := oneWayClients["STOMP"](s, address)
			publish()
			publish()
			_, err := c.Write([]byte("DISCONNECT\n\n\x00"))
			s.must(err)
			time.Sleep(100 * time.Millisecond)
			s.must(c.Close())
			time.Sleep(alarm + 100*time.Millisecond)
			s.setAlarm(false)
			time.Sleep(time.Second)
			s.wantMessages(2)
		})
	}
}

func TestAQueueOutlastsTheBlockOfAnotherConnectionInEveryProtocol(t *testing.T) {
	for protocol, connect := range oneWayClients {
		onBothPaths(t, protocol, true, func(s *site, address string) {
			s.setAlarm(true)
			a := s.bystander()
			_, err := a.QueueDeclare("q", true, false, false, false, amqp.Table{"x-expires": 5000})
			s.must(err)
			s.must(a.QueueBind("q", "q", "amq.topic", false, nil))
			_, publish := connect(s, address)
			publish()
			time.Sleep(12 * time.Second)
			s.setAlarm(false)
			time.Sleep(time.Second)
			s.wantMessages(1)
		})
	}
}

func TestMQTTPublishesBeforeADisconnectOutlastAnAlarm(t *testing.T) {
	onBothPaths(t, "QoS 0", true, func(s *site, address string) {
		s.must(s.bystander().declare("q").QueueBind("q", "q", "amq.topic", false, nil))
		s.setAlarm(true)
		c, publish := oneWayClients["MQTT"](s, address)
		publish()
		publish()
		const disconnect = 0xe0
		_, err := c.Write([]byte{disconnect, 0})
		s.must(err)
		time.Sleep(time.Second)
		s.setAlarm(false)
		s.wantMessages(2)
	})
}

// dialConsumerWithSendingLink connects an AMQP 1.0 client that an alarm blocks, although it publishes nothing.
func (s *site) dialConsumerWithSendingLink(address string) *tap {
	c := &tap{Conn: s.connect(address)}
	conn, err := amqp10.NewConn(s.Context(), c, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	s.must(err)
	session, err := conn.NewSession(s.Context(), nil)
	s.must(err)
	_, err = session.NewSender(s.Context(), "/queues/q", nil)
	s.must(err)
	_, err = session.NewReceiver(s.Context(), "/queues/q", nil)
	s.must(err)
	return c
}

func TestAHungConsumerWithASendingLinkIsDroppedDuringAnAlarm(t *testing.T) {
	onBothPaths(t, "AMQP 1.0", true, func(s *site, address string) {
		s.bystander().declare("q")
		c := s.dialConsumerWithSendingLink(address)
		s.setAlarm(true)
		c.mute.Store(true)
		s.wantEnded(c, 4*heartbeat, true)
	})
}

func TestAFlappingAlarmKeepsNoSilentClientConnected(t *testing.T) {
	clients := map[string]func(*site, string) *tap{"a consumer with a sending link": (*site).dialConsumerWithSendingLink}
	for protocol, connect := range oneWayClients {
		clients[protocol] = func(s *site, address string) *tap {
			c, _ := connect(s, address)
			return c
		}
	}
	for name, connect := range clients {
		onBothPaths(t, name, name == "MQTT" || name == "STOMP", func(s *site, address string) {
			s.bystander().declare("q")
			c := connect(s, address)
			c.mute.Store(true)
			for i := range 20 {
				s.setAlarm(i%2 == 0)
				time.Sleep(heartbeat / 2)
			}
			s.wantEnded(c, 0, true)
		})
	}
}
