package sidecartest

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	wire10 "github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// backlog is what an application publishes on one channel during an outage, after which it is closed. Each word is a message
// to the queue or exchange of that name, or the end of a transaction.
type backlog struct {
	words             string
	confirms          bool
	stored, discarded int
}

// The queue "small" has room for three messages. "gone" is deleted during the outage, and so is the exchange "ended". The node
// refuses the sizes of "large" and "huge", of which the second travels in pieces.
var backlogs = map[string]backlog{
	"a full queue":                      {words: strings.Repeat("small ", 10), stored: 3, discarded: 7},
	"a full queue, with confirms":       {words: strings.Repeat("small ", 10), confirms: true, stored: 3, discarded: 7},
	"a missing queue":                   {words: "q gone gone q", stored: 2, discarded: 2},
	"a missing exchange":                {words: "q ended ended q", stored: 2, discarded: 2},
	"a size":                            {words: "q large huge large q", stored: 2, discarded: 3},
	"a full queue in a transaction":     {words: "q small small small small commit q commit", stored: 1, discarded: 5},
	"a missing exchange in transaction": {words: "q q ended q q commit q commit", stored: 1, discarded: 5},
	"a size in a transaction":           {words: "q q huge q q commit q commit", stored: 1, discarded: 5},
}

func (b backlog) transacted() bool { return strings.Contains(b.words, "commit") }

// target returns the destination of a word's message, and the size of its body.
func target(word string) (exchange, queue string, size int) {
	switch word {
	case "ended":
		return word, "", 1
	case "large":
		return "", "q", 200_000
	case "huge":
		return "", "q", 1_500_000
	}
	return "", word, 1
}

// prepare091 takes a job, and returns the function that sends the backlog.
func (b backlog) prepare091(s *site) (send func()) {
	c := s.newClient(s.address)
	c.open(1)
	c.send(1, &wire.BasicGet{Queue: "jobs"})
	if b.transacted() {
		c.send(1, &wire.TxSelect{})
	} else if b.confirms {
		c.send(1, &wire.ConfirmSelect{})
	}
	c.flush()
	return func() {
		for word := range strings.FieldsSeq(b.words) {
			if word == "commit" {
				c.send(1, &wire.TxCommit{})
				continue
			}
			exchange, queue, size := target(word)
			c.send(1, &wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(queue), Mandatory: true})
			c.out = wire.AppendHeader(c.out, 1, 60, uint64(size), noProperties)
			for ; size > 0; size -= 100_000 {
				c.out = wire.AppendBody(c.out, 1, make([]byte, min(size, 100_000)))
			}
		}
		c.flush()
	}
}

// prepare10 is prepare091 for AMQP 1.0.
func (b backlog) prepare10(s *site) (send func()) {
	c, job := s.behindWindow(s.address, "jobs", 0)
	links := map[string]*link10{}
	var coordinator *link10
	c.act(func() {
		for i, address := range []string{"/queues/q", "/queues/small", "/queues/gone", "/exchanges/ended"} {
			to := wire10.Append(nil, &wire10.Target{Address: encodedText(address)})
			links[address] = c.attach(job.session10, &wire10.Attach{Name: address, Handle: uint32(i + 1), SenderSettleMode: 2, Target: to})
		}
		coordinator = c.coordinator(job.session10, 9)
	})
	c.act(func() {
		for range strings.Count(b.words, "commit") {
			c.control(coordinator, &wire10.Declare{})
		}
	})
	return func() {
		c.act(func() {
			for word := range strings.FieldsSeq(b.words) {
				if word == "commit" {
					c.control(coordinator, &wire10.Discharge{TransactionID: c.declared[0]})
					c.declared = c.declared[1:]
					continue
				}
				exchange, queue, size := target(word)
				l := links["/queues/"+queue]
				if exchange != "" {
					l = links["/exchanges/"+exchange]
				}
				m := amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(make([]byte, size)))
				c.transfer(l, m, !b.confirms, false, c.state())
			}
		})
	}
}

func (c *peer10) coordinator(s *session10, handle uint32) *link10 {
	return c.attach(s, &wire10.Attach{Name: "transactions", Handle: handle, Target: wire10.Append(nil, &wire10.Coordinator{})})
}

func (c *peer10) control(coordinator *link10, request wire10.Composite) {
	value, _ := amqp10.Parse(wire10.Append(nil, request))
	c.transfer(coordinator, amqp10.AppendSection(nil, amqp10.SectionValue, value), false, false, nil)
}

// state returns the state of a transfer in the oldest open transaction, or nil.
func (c *peer10) state() []byte {
	if len(c.declared) == 0 {
		return nil
	}
	return wire10.Append(nil, &wire10.TransactionalState{TransactionID: c.declared[0]})
}

func (s *site) declareSmall() {
	_, err := s.bystander().QueueDeclare("small", true, false, false, false, amqp.Table{"x-max-length": 3, "x-overflow": "reject-publish"})
	s.must(err)
}

// wantDiscarded checks the log, and the count that sets the exit code.
func (s *site) wantDiscarded(count int) {
	s.Helper()
	s.wantLog("discarded publishes")
	if got := s.sidecar.Stats().Discarded; got != uint64(count) {
		s.Errorf("%d publishes are discarded, want %d", got, count)
	}
}

func (s *site) endSessions() {
	var all []api.Session
	_, body := nodetest.Ask(s.T, s.n, "/api/sessions")
	s.must(json.Unmarshal([]byte(body), &all))
	for _, x := range all {
		nodetest.Call(s.T, s.n, "DELETE", "/api/sessions/%2F/"+url.PathEscape(x.ID), "", 204)
	}
}

func (b backlog) check(s *site, prepare func(backlog, *site) func(), sessionEnds bool) {
	path := s.behindHop(sidecar.Options{})
	s.declareSmall()
	other := s.bystander().declare("q", "gone", "jobs")
	s.must(other.ExchangeDeclare("ended", "fanout", true, false, false, false, nil))
	other.publish("jobs", 0, 1)
	send := prepare(b, s)
	time.Sleep(time.Second)
	end := path.cut(defect{refuses: true})
	send()
	nodetest.Call(s.T, s.n, "DELETE", "/api/queues/%2F/gone", "", 204)
	nodetest.Call(s.T, s.n, "DELETE", "/api/exchanges/%2F/ended", "", 204)
	time.Sleep(9 * time.Second) // beyond the lease
	if sessionEnds {
		s.endSessions()
	}
	s.settings.MaxMessageBytes = 100_000
	s.restart()
	end()
	time.Sleep(30 * time.Second)
	if sessionEnds {
		s.wantLog("resent publishes in a new session")
	}
	other = s.bystander()
	if got := len(other.takeAll("q")) + len(other.takeAll("small")); got != b.stored {
		s.Errorf("%d messages are stored, want %d", got, b.stored)
	}
	s.wantDiscarded(b.discarded)
}

func TestEveryResentPublishIsStoredOrCounted(t *testing.T) {
	for name, b := range backlogs {
		for protocol, prepare := range map[string]func(backlog, *site) func(){"0-9-1": backlog.prepare091, "1.0": backlog.prepare10} {
			for session, ends := range map[string]bool{"its own session": false, "a rescue": true} {
				t.Run(name+"/"+protocol+"/"+session, func(t *testing.T) {
					withSite(t, func(s *site) { b.check(s, prepare, ends) })
				})
			}
		}
	}
}

// The refusals are more than a session may have without a receipt, and take many marks.
func TestARescueCountsAnyNumberOfRefusals(t *testing.T) {
	const count = 30_000
	withSite(t, func(s *site) {
		s.declareSmall()
		s.outliveSession("guest:guest", func(a *application) { a.publish("small", 0, count) }, func() {})
		time.Sleep(30 * time.Second)
		s.wantNumbers("small", 0, 3)
		s.wantDiscarded(count - 3)
	})
}
