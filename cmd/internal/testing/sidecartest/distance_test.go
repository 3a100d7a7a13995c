package sidecartest

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// roundTrip is the distance between the sites. It is long, so that local work does not count.
const roundTrip = 200 * time.Millisecond

// addDistance makes the standby reach the primary through a proxy that delays each direction.
func addDistance(s *site) {
	l, err := nodetest.Host().Network.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.Cleanup(func() { _ = l.Close() })
	s.settings.LinkAdvertise = l.Addr().String()
	s.otherSettings.LinkSource = l.Addr().String()
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			far, err := nodetest.Connect("tcp", s.settings.Link)
			if err != nil {
				_ = near.Close()
				continue
			}
			go copyLate(near, far)
			go copyLate(far, near)
		}
	}()
}

func copyLate(to, from net.Conn) {
	type piece struct {
		data []byte
		due  time.Time
	}
	pieces := make(chan piece, 1024)
	defer close(pieces)
	go func() {
		defer to.Close()
		for p := range pieces {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // the other direction's read fails too
		}
	}()
	buf := make([]byte, 32<<10)
	for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
		pieces <- piece{bytes.Clone(buf[:n]), time.Now().Add(roundTrip / 2)}
	}
}

func (a *application) declareOrders() *application {
	a.s.must(a.ExchangeDeclare("orders", "topic", true, false, false, false, nil))
	a.declare("orders")
	a.s.must(a.QueueBind("orders", "#", "orders", false, nil))
	return a
}

func (a *application) onNewChannel() *application {
	b := *a
	var err error
	b.Channel, err = a.conn.Channel()
	a.s.must(err)
	return &b
}

func TestOnlyNewFactsCostARoundTripBetweenTheSites(t *testing.T) {
	withPreparedSite(t, addDistance, func(s *site) {
		s.addStandby(true)
		busy := s.bystander().declare("busy", "empty").declareOrders()
		traffic := time.NewTicker(roundTrip / 4)
		defer traffic.Stop()
		go func() {
			for busy.Publish("", "busy", false, false, amqp.Publishing{}) == nil {
				select {
				case <-traffic.C:
				case <-s.Context().Done():
					return
				}
			}
		}()
		for address, connecting := range map[string]float64{s.direct(): 0, s.address: 1} {
			connect := func() *application { return s.applicationAt("guest:guest@"+address, nil) }
			a := connect()
			confirming := a.onNewChannel()
			s.must(confirming.Confirm(false))
			want := func(name string, trips float64, step func()) {
				var took []float64
				for range 5 {
					began := time.Now()
					step()
					took = append(took, float64(time.Since(began))/float64(roundTrip))
				}
				slices.Sort(took)
				// One step may meet an entry of the system group that the standby lacks.
				if took[0] < trips || took[3] > trips+0.3 {
					s.Errorf("%s takes %.1f round trips, want %v; through the sidecar: %v", name, took, trips, address == s.address)
				}
			}
			want("a confirm", 1, func() { confirming.publish("orders", 0, 1) })
			want("three redeclares", 0, func() { a.declareOrders() })
			want("an empty get", 0, func() {
				_, _, err := a.Get("empty", false)
				s.must(err)
			})
			want("channel, publish, close", 1, func() {
				b := a.onNewChannel()
				b.publish("orders", 0, 1)
				s.must(b.Close())
			})
			want("connect, redeclare, publish, close", connecting+1, func() {
				b := connect().declareOrders()
				b.publish("orders", 0, 1)
				s.must(b.Close())
				s.must(b.conn.Close())
			})
		}
	})
}

// newFact is a change that the standby lacks, and a request whose answer would reveal it. Each has its own queue.
type newFact struct {
	messages int // in the queue beforehand
	change   func(other *application, name string) error
	ask      func(a *application, name string) (any, error)
	want     string // in the answer of the promoted standby
}

func askCounts(a *application, name string) (any, error) {
	q, err := a.QueueDeclarePassive(name, true, false, false, false, nil)
	return fmt.Sprintf("%d messages, %d consumers", q.Messages, q.Consumers), err
}

func publishOne(a *application, name string) error {
	return a.Publish("", name, false, false, amqp.Publishing{})
}

// takeOne removes a message. A purge would be audited, and the standby's lack of that record stops all early answers.
func takeOne(a *application, name string) error {
	go a.Get(name, true) //nolint:errcheck // its answer waits for the standby
	return nil
}

var newFacts = map[string]newFact{
	"queue": {
		change: func(a *application, name string) error {
			_, err := a.QueueDeclare(name+" new", true, false, false, true, nil)
			return err
		},
		ask:  func(a *application, name string) (any, error) { return askCounts(a, name+" new") },
		want: "NOT_FOUND",
	},
	"exchange": {
		change: func(a *application, name string) error {
			return a.ExchangeDeclare(name, "direct", true, false, false, true, nil)
		},
		ask: func(a *application, name string) (any, error) {
			return nil, a.ExchangeDeclarePassive(name, "direct", true, false, false, false, nil)
		},
		want: "NOT_FOUND",
	},
	"binding": {
		change: func(a *application, name string) error { return a.QueueBind(name, name, "amq.direct", true, nil) },
		ask: func(a *application, name string) (any, error) {
			if err := a.QueueBind(name, name, "amq.direct", false, nil); err != nil {
				return nil, err
			}
			_ = a.Publish("amq.direct", name, false, false, amqp.Publishing{}) // the count would be wrong
			return askCounts(a, name)
		},
		want: "1 messages",
	},
	"empty get": {
		messages: 1, change: takeOne,
		ask: func(a *application, name string) (any, error) {
			_, found, err := a.Get(name, false)
			return found, err
		},
		want: "true",
	},
	"removal": {messages: 1, change: takeOne, ask: askCounts, want: "1 messages"},
	"arrival": {change: publishOne, ask: askCounts, want: "0 messages"},
	"stream":  {change: publishOne, ask: askCounts, want: "0 messages"},
	"consumer": {
		change: func(a *application, name string) error {
			_, err := a.Consume(name, name, false, false, false, true, nil)
			return err
		},
		ask: askCounts, want: "0 consumers",
	},
	"close": {
		change: func(*application, string) error { return nil },
		ask: func(a *application, name string) (any, error) {
			_ = publishOne(a, name) // the count would be wrong
			time.Sleep(20 * time.Millisecond)
			return "closed", a.Close()
		},
		want: "closed <nil>",
	},
}

func TestNoAnswerRevealsWhatTheStandbyLacks(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		type asker struct {
			newFact
			*application
			name   string
			answer chan string
		}
		other := s.bystander()
		var askers []asker
		for kind, fact := range newFacts {
			for name, a := range map[string]*application{kind + " directly": s.bystander(), kind: s.application()} {
				arguments := amqp.Table{}
				if kind == "stream" {
					arguments["x-queue-type"] = "stream"
				}
				_, err := a.QueueDeclare(name, true, false, false, false, arguments)
				s.must(err)
				other.publish(name, 0, fact.messages)
				askers = append(askers, asker{fact, a, name, make(chan string, 1)})
			}
		}
		other.declare("old")
		s.failOver(func() {
			for _, x := range askers {
				s.must(x.change(other.onNewChannel(), x.name))
			}
			time.Sleep(50 * time.Millisecond)
			for _, x := range askers {
				go func() {
					answer, err := x.ask(x.application, x.name)
					x.answer <- fmt.Sprint(answer, " ", err)
				}()
			}
			time.Sleep(300 * time.Millisecond)
			control := s.bystander()
			deadline := time.AfterFunc(time.Second, func() { _ = control.conn.CloseDeadline(time.Now()) })
			control.declare("old") // early answers were possible all the time
			deadline.Stop()
			for _, x := range askers {
				if len(x.answer) > 0 {
					s.Fatalf("%s: the client has got %q without the standby", x.name, <-x.answer)
				}
			}
		})
		for _, x := range askers {
			if got := <-x.answer; !strings.HasSuffix(x.name, "directly") && !strings.Contains(got, x.want) {
				s.Errorf("%s: the promoted standby has answered %q, want %q", x.name, got, x.want)
			}
		}
		if got := s.bystander().drain("close"); len(got) != 1 {
			s.Errorf("%d messages have preceded the close, want 1", len(got))
		}
	})
}

func TestAnExactSessionResumesAfterEarlyAnswersThatTheStandbyLacks(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		a := s.application().declareOrders().declare("empty")
		a.publish("orders", 0, 2)
		a.wantOpen()
		var b *application
		s.failOver(func() {
			s.must(a.Close())
			b = a.onNewChannel().declareOrders()
			s.must(b.Confirm(false))
			s.must(b.Qos(1, 0, false))
			_, _, err := b.Get("empty", false)
			s.must(err)
			time.Sleep(time.Second) // the records reach the primary's log
			s.bystander().publish("empty", 0, 1)
		})
		b.publish("orders", 2, 4)
		deliveries := b.consume("orders", false)
		s.must(b.next(deliveries).Ack(false))
		b.next(deliveries)
		s.must(b.Close())
		s.wantNumbers("orders", 1, 4)
		if stats := s.sidecar.Stats(); stats.Lost > 0 {
			s.Errorf("the sidecar reports a loss: %+v", stats)
		}
	})
}

func TestAReopenedChannelReleasesNoCloseBeforeTheStandbyHasItsPublishes(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		c := s.newClient(s.direct())
		step := func() {
			c.flush()
			time.Sleep(50 * time.Millisecond)
		}
		c.open(1)
		step()
		nodetest.Stop(s.T, s.standby)
		c.send(1, &wire.BasicPublish{RoutingKey: []byte("q")})
		c.out = wire.AppendHeader(c.out, 1, 60, 0, []byte{0, 0})
		step()
		c.send(1, &wire.ChannelClose{})
		step()
		c.send(1, &wire.ChannelOpen{})
		step()
		if heard := c.take(); strings.Contains(heard, "close") || !strings.Contains(heard, "open-ok") {
			s.Errorf("without the standby, the client has heard:\n%s", heard)
		}
	})
}
