package v091

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// This file answers a tunnel's queries. The receiver checks the permissions. The sender makes the answers, so that a
// client that reads none cannot make the node keep them.

const (
	// queryBytesMax limits a query, which comes from one request of AMQP 1.0.
	queryBytesMax = 256 << 10
	// queuedQueryBytesMax limits the queries that wait for the sender.
	queuedQueryBytesMax = 8 << 20
	// streamedMax limits the messages of one answer.
	streamedMax = 1000
)

// tunnelQueries is the state of a tunnel that the receiver and the sender share.
type tunnelQueries struct {
	vhost   string
	look    endpoint.Look
	session endpoint.Session
	out     *endpoint.Outbox
	trace   func(vhost, stream string, m message.Numbered) *core.Step // may be nil
	skipped map[uint16]core.ResumedConsumer                           // by channel

	queued   atomic.Int64
	callsAPI atomic.Bool // until the sender has the response
	stopAPI  func()      // belongs to the receiver
	event    exact.Event // scratch space of the sender

	// waiting has each channel's unanswered query of its stream, and belongs to the sender. After a resume, the query can
	// arrive before the effect that reopens the stream. If it were dropped, its link would never get another message.
	waiting map[uint16]streamQuery

	mu      sync.Mutex
	streams map[uint16]*tunnelStream // nil once the connection has ended
}

// tunnelStream is a channel's consumer of a stream.
type tunnelStream struct {
	start  session.Event
	reader session.Reader // nil until the first query
	next   uint64
}

// streamQuery is the part of a query that reads a stream.
type streamQuery struct {
	id, offset   uint64
	count, bytes uint32
	waitsAtEnd   bool
}

// pendingQuery is the notice of a query. permitted says that the user may see the object.
type pendingQuery struct {
	exact.Query
	permitted bool
	bytes     int64
}

// streamChanged is the notice that a channel's stream may have more messages.
type streamChanged uint16

// apiAnswer is the notice of the admin API's response.
type apiAnswer struct{ answer exact.Answer }

func (r *receiver) newQueries(s endpoint.Session, state *core.Resumption) *tunnelQueries {
	x := &tunnelQueries{vhost: r.vhost, look: r.world.Look(), session: s, out: r.out, trace: r.opts.Streamed,
		streams: map[uint16]*tunnelStream{}, waiting: map[uint16]streamQuery{}}
	for _, h := range state.Channels {
		if len(h.Consumers) > 0 && h.Consumers[0].SkippedTo > 0 {
			if x.skipped == nil {
				x.skipped = map[uint16]core.ResumedConsumer{}
			}
			x.skipped[h.Number] = h.Consumers[0]
		}
	}
	return x
}

// takeQuery handles a query of a tunnel.
func (r *receiver) takeQuery(f *wire.Frame) *fault {
	x, q := r.tunnel.queries, &pendingQuery{bytes: int64(len(f.Payload))}
	if q.bytes > queryBytesMax || !exact.Decode(f, &q.Query) || q.Channel > tunnel.ChannelMax {
		return refuse(core.CodeSyntaxError, 0, "malformed query of a tunnel")
	}
	maySee := func(kind string) bool {
		s, ok := x.session.(*session.Session)
		return ok && s.MaySee(kind, q.Name)
	}
	switch q.About {
	case exact.AboutQueue, exact.AboutBindingsTo:
		q.permitted = maySee(auth.Queue)
	case exact.AboutBindings:
		q.permitted = maySee(auth.Exchange)
	case exact.AboutExchange, exact.AboutStream:
	case exact.AboutImpersonating:
		r.tunnel.granted.Store(true)
		r.out.Notify(&exact.Answer{ID: q.ID, Yes: x.session.Impersonates()})
		return nil
	case exact.AboutPublishing:
		r.tunnel.granted.Store(true)
		rec := message.Record{Exchange: []byte(q.Name), RoutingKey: []byte(q.Other)}
		answer := &exact.Answer{ID: q.ID}
		if session.ValidateMessage(&rec) == nil { // a publish would be refused for its names, which no pattern must see
			answer.Text = x.session.Forbids(&rec)
		}
		r.out.Notify(answer)
		return nil
	case exact.AboutAPI:
		return r.callAPI(&q.Query)
	default:
		return refuse(core.CodeCommandInvalid, 0, "a tunnel has no query about subject %d", q.About)
	}
	q.Body = nil
	if x.queued.Add(q.bytes) > queuedQueryBytesMax {
		return refuse(core.CodeResourceError, 0, "too many queries of a tunnel wait: read the answers")
	}
	r.out.Notify(q)
	return nil
}

func (r *receiver) callAPI(q *exact.Query) *fault {
	x, id := r.tunnel.queries, q.ID
	switch {
	case !strings.HasPrefix(q.Other, "/api/"):
		return refuse(core.CodeCommandInvalid, 0, "the path of a tunnel's request must begin with /api/")
	case x.callsAPI.Swap(true):
		r.out.Notify(&exact.Answer{ID: id, Status: http.StatusTooManyRequests, Body: []byte("an earlier request is still running")})
		return nil
	}
	request := endpoint.APIRequest{Method: q.Name, Path: q.Other, Body: append([]byte(nil), q.Body...)}
	x.stopAPI = r.world.CallAPI(request, func(response endpoint.APIResponse) {
		r.out.Notify(&apiAnswer{exact.Answer{ID: id, Status: uint32(response.Status), Body: response.Body}})
	})
	return nil
}

// close ends the queries of a connection that has ended. x may be nil.
func (x *tunnelQueries) close() {
	if x == nil {
		return
	}
	if x.stopAPI != nil {
		x.stopAPI()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, stream := range x.streams {
		stream.closeReader()
	}
	x.streams = nil
}

// tunnelNotice handles the notices of this file.
func (s *sender) tunnelNotice(notice any) {
	x := s.exact.tunnel
	switch n := notice.(type) {
	case *apiAnswer:
		x.callsAPI.Store(false)
		s.buf = exact.Append(s.buf, &n.answer)
	case streamChanged:
		s.buf = x.answerStream(s.buf, uint16(n), &s.traced)
	case *pendingQuery:
		x.queued.Add(-n.bytes)
		switch skipped := x.skipped[n.Channel]; {
		case n.About != exact.AboutStream:
			if answer := x.lookUp(n); !s.shared.Closing.Load() { // a failed lookup would say that the object is missing
				s.buf = exact.Append(s.buf, answer)
			}
		case n.Offset > skipped.SkippedFrom && n.Offset < skipped.SkippedTo: // it would get those messages again
			s.buf = exact.Append(s.buf,
				&exact.Notice{Of: exact.KindLost, Reason: "a promoted standby lacks messages that a link has read from a stream"})
			s.exact.unmarked++
		default: // the front end has withdrawn any earlier query of the channel
			x.waiting[n.Channel] = streamQuery{id: n.ID, offset: n.Offset, count: n.Count, bytes: n.Bytes, waitsAtEnd: n.Flag}
			s.buf = x.answerStream(s.buf, n.Channel, &s.traced)
		}
	}
	s.room()
}

func (x *tunnelQueries) lookUp(q *pendingQuery) *exact.Answer {
	a := &exact.Answer{ID: q.ID}
	var bindings []core.BindingInfo
	switch {
	case q.About == exact.AboutExchange:
		a.Yes = x.look.Exchange(x.vhost, q.Name)
	case q.About == exact.AboutQueue: // any publisher can find out whether a queue exists
		var queue endpoint.Queue
		if queue, a.Yes = x.look.Queue(x.vhost, q.Name); q.permitted {
			a.Queue = tunnel.DescribeQueue(&queue)
		}
	case !q.permitted:
	case q.About == exact.AboutBindings:
		bindings = x.look.Bindings(x.vhost, q.Name, q.Other, q.Flag)
	default:
		bindings = x.look.BindingsTo(x.vhost, q.Name)
	}
	for _, b := range bindings {
		a.Bindings = append(a.Bindings, exact.Binding{Source: b.Source, Key: b.Key, Arguments: b.Arguments})
	}
	return a
}

// changeStream follows a core.EffectReading. Only such an effect, which a permitted consumer causes, lets a query read.
func (x *tunnelQueries) changeStream(e *session.Event) {
	if e.Resent {
		x.closeStream(e.Channel)
		x.out.Notify(streamChanged(e.Channel))
	} else {
		x.endStream(e.Channel)
		delete(x.skipped, e.Channel)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.streams != nil && !e.Reading().Ended {
		x.streams[e.Channel] = &tunnelStream{start: *e}
	}
}

// endStream ends a channel's consumer. The event that tells the front end so is also the answer to its query.
func (x *tunnelQueries) endStream(channel uint16) {
	delete(x.waiting, channel)
	x.closeStream(channel)
}

func (x *tunnelQueries) closeStream(channel uint16) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if stream := x.streams[channel]; stream != nil {
		stream.closeReader()
		delete(x.streams, channel)
	}
}

func (t *tunnelStream) closeReader() {
	if t.reader != nil {
		_ = t.reader.Close()
		t.reader = nil
	}
}

// answerStream appends the answer to a channel's query, unless that has to wait.
func (x *tunnelQueries) answerStream(dst []byte, channel uint16, traced *endpoint.Traced) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.streams[channel]
	q, asked := x.waiting[channel]
	if t == nil || !asked {
		return dst
	}
	if t.reader == nil || t.next != q.offset {
		t.closeReader()
		t.next = q.offset
		t.start.Number = t.next
		t.reader = x.session.Read(&t.start)
	}
	list, err := t.reader.Next(int(min(max(q.count, 1), streamedMax)))
	if errors.Is(err, message.ErrStreamOver) { // the effect that ends the consumer will follow
		return dst
	}
	if err == nil && len(list) == 0 {
		atEnd := t.reader.Await(func() { x.out.Notify(streamChanged(channel)) })
		if !atEnd {
			x.out.Notify(streamChanged(channel))
		}
		if !atEnd || q.waitsAtEnd {
			return dst
		}
	}
	a := &exact.Answer{ID: q.id}
	room := int64(cmp.Or(q.bytes, math.MaxUint32))
	delete(x.waiting, channel)
	for i := 0; i < len(list) && err == nil; i++ {
		if room <= 0 {
			t.closeReader() // it has passed the messages that are left out
			break
		}
		room -= int64(len(list[i].Record))
		var rec message.Record
		if err = message.ParseRecord(list[i].Record, &rec); err == nil {
			a.Messages = append(a.Messages, exact.Streamed{Offset: list[i].Offset, Message: tunnel.MessageOf(&rec), Body: rec.Body})
			t.next = list[i].Offset + 1
			if x.trace != nil {
				traced.Add(&session.Event{Content: core.Content{Extra: &core.Extra{Step: x.trace(x.vhost, t.start.Text, list[i])}}}, &rec)
			}
		}
	}
	if err != nil {
		a.Text = err.Error()
	}
	return exact.Append(dst, a)
}
