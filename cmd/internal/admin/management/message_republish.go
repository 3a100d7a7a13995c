package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// RepublishMessages publishes messages of the history again as a user, in the given order. It stops
// at the first that fails. A node handles one such request at a time, so that a repeated request sees
// the copies of the first.
func (c *Cluster) RepublishMessages(ctx context.Context, user, vhost string, x api.Republish) (done api.Republished, err error) {
	if len(x.Refs) == 0 || len(x.Refs) > timeline.MessagesMax {
		return done, fmt.Errorf("refs must name 1 to %d messages from the result of a search", timeline.MessagesMax)
	}
	r := timeline.Request{MessageSearch: api.MessageSearch{Bodies: true}, Vhost: vhost, Refs: x.Refs, ReturnTo: x.ToQueue}
	if err := cmp.Or(c.restrict(ctx, user, &r), errorIfBlocked(c.intake(ctx, user, vhost).Blocked())); err != nil {
		return done, err
	}
	release, err := c.o.Timeline.AwaitRepublishing(ctx)
	if err != nil {
		return done, err
	}
	defer release()
	brief, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	t, err := c.adminSession(brief, user, vhost)
	if err != nil {
		return done, err
	}
	defer t.End()
	if _, err := t.do(brief, &entry.ConfirmSelect{Ref: adminRef()}); err != nil {
		return done, err
	}
	found, err := c.recordsFor(ctx, r, &x)
	if err != nil {
		return done, err
	}
	done, err = c.For(ctx).republishAll(ctx, t, &x, &found) // a failed read must not replace the count in the response
	if err != nil {
		done.Error = err.Error()
	}
	published := done.Count - done.Missing - done.Repeated
	c.scoped(ctx).audit.Keep(audit.Event{Event: "messages_republished", By: user, Vhost: vhost,
		Outcome: republishOutcome(published, err), Count: published, To: x.ToQueue,
		Text: fmt.Sprintf("%d of %d messages, from %.50s on, to %.255s",
			published, len(x.Refs), x.Refs[0], cmp.Or(x.ToQueue, "their exchanges"))})
	if done.Count == 0 {
		return done, err
	}
	return done, nil
}

func republishOutcome(published int, err error) string {
	switch {
	case errors.As(err, new(api.Unavailable)):
		return audit.Uncertain
	case published == 0:
		return audit.Refused
	}
	return audit.Done
}

// republishAll publishes the messages of a request whose records were found.
func (c *Cluster) republishAll(ctx context.Context, t *adminSession, x *api.Republish, found *timeline.Result) (api.Republished, error) {
	var done api.Republished
	wanted := map[string]bool{}
	for _, ref := range x.Refs {
		if mark := found.Marks[ref]; mark != "" && x.SkipRepeated {
			wanted[mark] = true
		}
	}
	marked, err := c.o.Timeline.Marked(ctx, t.Vhost(), wanted)
	for err == nil && done.Count < len(x.Refs) {
		switch ref := x.Refs[done.Count]; {
		case x.SkipRepeated && (marked[found.Marks[ref]] || found.Copies[ref]):
			done.Repeated++
		case found.Records[ref] != nil:
			err = c.republish(ctx, t, found, ref, x.ToQueue)
		case found.LeftOut[ref] && done.Count == 0:
			err = errors.New("the messages are too large for one request: name fewer, in the order of the search's result")
		case found.LeftOut[ref]:
			return done, nil
		case x.SkipMissing && len(found.Gaps) == 0:
			done.Missing++
		default:
			text := strings.Join(append([]string{"the history does not have message " + ref}, found.Gaps...), "; ")
			err = api.NotFound{Err: errors.New(text)}
		}
		if err == nil {
			done.Count++
		}
	}
	return done, err
}

// recordsFor returns the records of the messages to republish: those that the caller has read from
// a backup, or else those of the history.
func (c *Cluster) recordsFor(ctx context.Context, r timeline.Request, x *api.Republish) (found timeline.Result, err error) {
	given := x.Records
	switch {
	case given == nil:
		return c.o.Timeline.Find(ctx, r)
	case r.MayRead != nil: // a record's AMQP 1.0 sections could name another user than its properties
		return found, api.Forbidden{Err: errors.New("only an administrator may republish messages from a backup")}
	case len(given) != len(r.Refs):
		return found, errors.New("records and refs must have the same length")
	case x.Former != nil && len(x.Former) != len(r.Refs):
		return found, errors.New("former and refs must have the same length")
	}
	found.Former = map[string]api.FormerState{}
	for i, state := range x.Former {
		found.Former[r.Refs[i]] = state
	}
	found.Records = map[string][]byte{}
	found.Marks = map[string]string{}
	for i, ref := range r.Refs {
		if found.Records[ref] != nil || !wellFormed(given[i]) {
			return found, fmt.Errorf("message %.50q is malformed or named twice", ref)
		}
		found.Records[ref] = given[i]
		found.Marks[ref] = timeline.Mark(ref, given[i])
	}
	return found, nil
}

// wellFormed reports whether a record has a known form and its whole body.
func wellFormed(record []byte) bool {
	var r message.Record
	if message.ParseRecord(record, &r) != nil || r.BodySize != uint64(len(r.Body)) {
		return false
	}
	if r.Form == message.FormData || r.Form == message.FormSections {
		return len(r.Sections) <= session.PieceBytes && amqp10.ParseSections(r.Sections, new(amqp10.Head)) == nil
	}
	return r.Form == message.FormAMQP091
}

// republish publishes a found message to a queue, or to its own exchange if queue is "".
func (c *Cluster) republish(ctx context.Context, t *adminSession, found *timeline.Result, ref, queue string) error {
	var rec message.Record
	if err := message.ParseRecord(found.Records[ref], &rec); err != nil {
		return err
	}
	former := found.Former[ref]
	if shown := former.Shown; shown != nil {
		rec.Exchange = shown.Exchange
		rec.RoutingKey = shown.RoutingKey
		rec.Properties = shown.Properties
	}
	if err := c.admitRepublished(ctx, t, &rec); err != nil {
		return err
	}
	route := &rec
	if queue != "" {
		route = &message.Record{Form: message.FormAMQP091, RoutingKey: []byte(queue), Properties: []byte{0, 0}}
	}
	if err := c.checkRoute(t, route); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	mark := []byte(found.Marks[ref])
	if inPieces := session.SplitBody(t, adminChannel, &rec); queue == "" {
		t.PublishKnown(adminChannel, inPieces, &rec, mark, false)
	} else {
		t.PublishMoved(adminChannel, inPieces, &rec, session.Moved{Queue: queue, Lifetime: uint64(max(former.Lifetime, 0)), ID: mark})
	}
	routed, err := t.awaitConfirm(ctx)
	if err == nil && !routed {
		return reachesNoQueue(route)
	}
	return err
}

// admitRepublished applies the checks of every publish, except that an administrator may keep a user-id.
func (c *Cluster) admitRepublished(ctx context.Context, t *adminSession, rec *message.Record) error {
	intake := c.intake(ctx, t.User(), t.Vhost())
	intake.Open(t.Vhost(), t.User(), func() bool {
		return c.accounts.Tagged(ctx, t.User(), "administrator") || c.accounts.Tagged(ctx, t.User(), "impersonator")
	})
	if err := errorIfBlocked(intake.Blocked()); err != nil {
		return err
	}
	if err := cmp.Or(intake.CheckSize(uint64(len(rec.Body))), intake.CheckRecord(rec)); err != nil {
		return err
	}
	return nil
}

// checkRoute returns an error if a message is forbidden or unroutable. An unroutable attempt would join
// the history, and the next attempt would then publish two messages.
func (c *Cluster) checkRoute(t *adminSession, rec *message.Record) error {
	if err := session.ValidateMessage(rec); err != nil {
		return err
	}
	if text := t.Forbids(rec); text != "" {
		return api.Forbidden{Err: errors.New(text)}
	}
	found := ask(c, t.Vhost(), routeOf, unrouted{t.Vhost(), message.AppendRecord(nil, rec)})
	if found.Error != "" && !c.hasExchange(t.Vhost(), string(rec.Exchange)) {
		return errors.New(found.Error)
	}
	if found.Error == "" && len(found.Way.Queues)+len(found.Way.Delayed) == 0 {
		return cmp.Or(c.Err(), reachesNoQueue(rec))
	}
	return nil
}

func reachesNoQueue(rec *message.Record) error {
	return fmt.Errorf("the message with the key '%s' reaches no queue: add a binding, or name an existing queue", rec.RoutingKey)
}
