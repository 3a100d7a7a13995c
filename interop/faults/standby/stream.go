package standby

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// journal is a stream that receives a copy of a vhost's plain messages. Rounds with an older
// release have none.
const journal = "journal"

// journalEnd is the id of the message that marks the end of the test's stream.
const journalEnd = "end"

// kept is a message of a stream, with its offset.
type kept struct {
	offset int64
	id     string
}

// reader reads a stream in a named session. Like client libraries, it requests the first offset
// again on every reconnect.
type reader struct {
	client
	mu       sync.Mutex
	read     map[kept]bool
	promoted []kept // the messages received from the promoted cluster, in order

	noted   int64 // an offset of this reader that the primary has logged
	notedAt time.Time
}

func (r *round) newReader(vhost int, session string) *reader {
	return &reader{client: client{places: r.places, vhost: vhostName(vhost), session: session, at: vhost}, read: map[kept]bool{}}
}

func (x *reader) run(ctx context.Context) {
	x.visit(ctx, func(a attached) {
		defer context.AfterFunc(ctx, func() { drop(a.conn) })()
		if a.Qos(prefetch, 0, false) != nil {
			return
		}
		in, err := a.Consume(journal, journal, false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		if err != nil {
			return
		}
		for d := range in {
			offset, _ := d.Headers["x-stream-offset"].(int64)
			x.note(kept{offset, d.MessageId}, a.at)
			_ = d.Ack(false) // a broken connection ends the deliveries
		}
	})
}

func (x *reader) note(k kept, by place) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read[k] = true; !by.source {
		x.promoted = append(x.promoted, k)
	}
}

func (x *reader) atEnd(context.Context) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := len(x.promoted); n == 0 || x.promoted[n-1].id != journalEnd {
		return fmt.Errorf("%s in %s has read %d messages, and not the last", x.session, x.vhost, len(x.read))
	}
	return nil
}

// readers are a stream's two readers: one that reads throughout the round, and one that starts at
// its end.
type readers struct{ steady, late *reader }

// placesNoted records the offsets that the primary has stored for the continuous readers. Nodes
// that are killed every second never get to store one.
func (r *round) placesNoted(ctx context.Context) error {
	for _, x := range r.journals {
		var consumers []struct{ Offset int64 }
		if err := r.Source.Node(1).Get(ctx, "/api/consumers/"+x.steady.vhost, &consumers); err != nil {
			return err
		}
		for _, c := range consumers {
			if c.Offset > x.steady.noted {
				x.steady.noted = c.Offset
				x.steady.notedAt = time.Now()
			}
		}
		if x.steady.noted == 0 {
			return fmt.Errorf("the place of the reader of %s is not noted", x.steady.vhost)
		}
	}
	return nil
}

// readJournals appends an end marker to each stream, and waits until the readers reach it.
func (r *round) readJournals(ctx context.Context) error {
	for _, x := range r.journals {
		body := fmt.Sprintf(`{"routing_key":%q,"properties":{"message_id":%q},"payload":"","payload_encoding":"string"}`,
			journal, journalEnd)
		if _, err := r.Standby.Node(1).Do(ctx, "POST", "/api/exchanges/"+x.late.vhost+"/amq.default/publish",
			strings.NewReader(body)); err != nil {
			return err
		}
		r.consumersDone.Go(func() { x.late.run(r.consuming) })
		if err := errors.Join(harness.Await(harness.Timeout, x.late.atEnd), harness.Await(harness.Timeout, x.steady.atEnd)); err != nil {
			return err
		}
	}
	return nil
}

// journal checks a vhost's stream on the promoted cluster, and the messages that its continuous
// reader received.
func (t *trial) journal(vhost int, x readers) {
	has := map[string]bool{}
	for k := range x.late.read {
		if has[k.id] {
			t.verdict.fault("doubled", "%s is twice in its stream", k.id)
		}
		if has[k.id] = true; !x.steady.read[k] {
			t.verdict.fault("skipped", "the reader of %s never got %s at offset %d", vhostName(vhost), k.id, k.offset)
		}
	}
	if s := x.steady; s.promoted[0].offset < s.noted && t.survives(vhost, s.notedAt) {
		t.verdict.fault("set back", "the reader of %s had come to offset %d, and goes on at %d", s.vhost, s.noted, s.promoted[0].offset)
	}
	for _, m := range t.h.messages {
		switch {
		case m.route != work || m.vhost != vhost:
		case !has[m.id] && t.promised(m):
			t.verdict.fault("not kept", "%s is not in its stream", m.id)
		case has[m.id] && m.by.source:
			t.verdict.Over[journal]++
		}
	}
}

// promised reports whether the promoted cluster must have a message: because it delivered it, or
// because a confirm or its report guarantees it.
func (t *trial) promised(m *message) bool {
	if l := t.lives[m.id]; l != nil && l.promoted {
		return true
	}
	return !m.confirmed.IsZero() && (!m.by.source || t.survives(m.vhost, m.confirmed))
}

// survives reports whether the promoted cluster must have the primary's state as of the given time.
func (t *trial) survives(vhost int, at time.Time) bool {
	return t.kind.lossless || at.Before(t.since[t.group(vhost)])
}
