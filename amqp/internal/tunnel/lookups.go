package tunnel

import (
	"context"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// rememberFor is how long a session assumes that a permission or an exchange is still there. Otherwise each message
	// with its own address would take a round trip. The node checks each publish anyway.
	rememberFor = time.Second
	// rememberedMax limits those answers.
	rememberedMax = 1024
)

// question is a query without its id.
type question struct {
	about       exact.Subject
	name, other string
}

// lookups has a session's recent answers. It belongs to the front end's reading goroutine.
type lookups struct {
	granted     map[question]bool
	since       time.Time
	revocations uint64 // Carrier.Revocations before the oldest of them

	queue  string // the last one that was looked up in this burst
	answer *exact.Answer
}

func (x *lookups) endBurst() { x.answer = nil }

func (x *lookups) forget() { x.granted = nil }

// ask returns a node's answer, or nil if the session has ended or cancelled is closed.
func (s *Session) ask(cancelled <-chan struct{}, q exact.Query) *exact.Answer {
	answers := make(chan *exact.Answer, 1)
	cancel := s.carrier.Ask(q, true, func(a *exact.Answer) { answers <- a })
	select {
	case a := <-answers:
		if a == nil {
			s.app.mu.Lock()
			defer s.app.mu.Unlock()
			s.await(func() bool { return false })
		}
		return a
	case <-cancelled:
		cancel()
		return nil
	}
}

// lookUp is ask for the front end's reading goroutine. It ends with the output, because a sidecar that closes the
// connection must get the messages behind this query. It could otherwise neither deliver nor count them.
func lookUp(s *Session, q exact.Query) *exact.Answer {
	defer s.app.ReadAhead()()
	return s.ask(s.done, q)
}

// confirms reports whether a question has the usual answer, and otherwise returns the answer's text.
func (s *Session) confirms(q question, usual func(*exact.Answer) bool) (yes bool, text string) {
	// With a revoked permission, the node would end an anonymous link instead of rejecting one message.
	if n := s.carrier.Revocations(); n != s.revocations || time.Since(s.since) >= rememberFor || len(s.granted) >= rememberedMax {
		s.forget()
		s.revocations = n
	}
	if s.granted[q] {
		return true, ""
	}
	a := lookUp(s, exact.Query{About: q.about, Name: q.name, Other: q.other})
	if a != nil && !usual(a) {
		return false, a.Text
	}
	if s.granted == nil {
		s.granted = map[question]bool{}
		s.since = time.Now()
	}
	s.granted[q] = true // without an answer, the sidecar can still pass the message to a node, which then decides
	return true, ""
}

func saysYes(a *exact.Answer) bool { return a.Yes }

// Impersonates implements endpoint.Session.
func (s *Session) Impersonates() bool {
	yes, _ := s.confirms(question{about: exact.AboutImpersonating}, saysYes)
	return yes
}

// Forbids implements endpoint.Session. It ignores the keys in the headers CC and BCC, which the node checks later.
func (s *Session) Forbids(rec *message.Record) string {
	q := question{about: exact.AboutPublishing, name: string(rec.Exchange)}
	if q.name != "" { // the default exchange has no permissions for keys, and each reply has another key
		q.other = string(rec.RoutingKey)
	}
	_, text := s.confirms(q, func(a *exact.Answer) bool { return a.Text == "" })
	return text
}

// Look returns the functions with which the front end looks up objects.
func (s *Session) Look() endpoint.Look {
	ask := func(q exact.Query) *exact.Answer {
		if a := lookUp(s, q); a != nil {
			return a
		}
		s.GiveUp()
		return &exact.Answer{Yes: true} // the node decides on a message to a temporary topic
	}
	return endpoint.Look{
		Queue: func(vhost, name string) (endpoint.Queue, bool) {
			if name == "" {
				return endpoint.Queue{}, false
			}
			if s.answer == nil || s.queue != name {
				s.answer = ask(exact.Query{About: exact.AboutQueue, Name: name})
				s.queue = name
			}
			return queueOf(vhost, name, &s.answer.Queue), s.answer.Yes
		},
		Exchange: func(_, name string) bool {
			exists, _ := s.confirms(question{about: exact.AboutExchange, name: name}, saysYes)
			return exists
		},
		Bindings: func(vhost, source, destination string, toQueue bool) []core.BindingInfo {
			a := ask(exact.Query{About: exact.AboutBindings, Name: source, Other: destination, Flag: toQueue})
			return bindingsOf(a, core.BindingInfo{Vhost: vhost, Destination: destination, ToQueue: toQueue})
		},
		BindingsTo: func(vhost, queue string) []core.BindingInfo {
			a := ask(exact.Query{About: exact.AboutBindingsTo, Name: queue})
			return bindingsOf(a, core.BindingInfo{Vhost: vhost, Destination: queue, ToQueue: true})
		},
	}
}

// DescribeQueue returns the fields of a queue that a front end uses.
func DescribeQueue(q *endpoint.Queue) exact.Queue {
	return exact.Queue{
		Type: q.Type, Leader: q.Leader, Replicas: q.Replicas, Arguments: q.Arguments,
		Durable: q.Durable, Exclusive: q.Exclusive, AutoDelete: q.AutoDelete, Stream: q.Stream != nil,
		Ready: uint64(q.Ready), Consumers: uint64(q.Consumers), Published: q.Counters.Published,
	}
}

func queueOf(vhost, name string, x *exact.Queue) endpoint.Queue {
	q := endpoint.Queue{Type: x.Type, Leader: x.Leader, Replicas: x.Replicas}
	q.QueueInfo = core.QueueInfo{
		Vhost: vhost, Name: name, Durable: x.Durable, Exclusive: x.Exclusive, AutoDelete: x.AutoDelete, Arguments: x.Arguments,
		Ready: int(x.Ready), Consumers: int(x.Consumers), Counters: core.QueueCounters{Published: x.Published},
	}
	if x.Stream {
		q.Stream = new(core.StreamInfo)
	}
	return q
}

func bindingsOf(a *exact.Answer, b core.BindingInfo) (list []core.BindingInfo) {
	for _, x := range a.Bindings {
		b.Source, b.Key, b.Arguments = x.Source, x.Key, x.Arguments
		list = append(list, b)
	}
	return list
}

// CallAPI implements endpoint.Options.API.
func (s *Session) CallAPI(ctx context.Context, x endpoint.APIRequest) endpoint.APIResponse {
	if a := s.ask(ctx.Done(), exact.Query{About: exact.AboutAPI, Name: x.Method, Other: x.Path, Body: x.Body}); a != nil {
		return endpoint.APIResponse{Status: int(a.Status), Body: a.Body}
	}
	return endpoint.APIResponse{Status: http.StatusServiceUnavailable, Body: []byte("the connection is closed")}
}
