package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// runBytesMax limits api.Republish.Run, which the log stores.
const runBytesMax = 64

// republishing is a request to RepublishMessages, with what the history knows of its messages.
type republishing struct {
	api.Republish
	session   *adminSession
	name      string // of the session's connection
	found     timeline.Result
	lostBy    map[string][]string        // the destinations of each message, if the request names none
	earlier   map[string][]timeline.Copy // by mark
	published int                        // by this very request
}

// RepublishMessages publishes messages of the history again as a user, in the given order. It stops
// at the first that fails. A node handles one such request at a time, so that a repeated request sees
// the copies of the first. The user must be an administrator, because a copy reveals the content.
func (c *Cluster) RepublishMessages(ctx context.Context, user, vhost string, x api.Republish) (done api.Republished, err error) {
	r := &republishing{Republish: x, name: strings.TrimSpace(adminSessionName + " " + x.Run)}
	if err := r.validate(); err != nil {
		return done, err
	}
	if err := errorIfBlocked(c.intake(ctx, user, vhost).Blocked()); err != nil {
		return done, err
	}
	release, err := c.o.Timeline.AwaitRepublishing(ctx)
	if err != nil {
		return done, err
	}
	defer release()
	brief, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	if r.session, err = c.adminSessionAs(brief, user, vhost, r.name); err != nil {
		return done, err
	}
	defer r.session.End()
	if _, err := r.session.do(brief, &entry.ConfirmSelect{Ref: adminRef()}); err != nil {
		return done, err
	}
	if err := c.readHistory(ctx, r); err != nil {
		return done, err
	}
	done, err = c.For(ctx).republishAll(ctx, r) // a failed read must not replace the count in the response
	if err != nil {
		done.Error = err.Error()
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "messages_republished", By: user, Vhost: vhost,
		Outcome: republishOutcome(r.published, err), Count: r.published, To: x.ToQueue,
		Text: fmt.Sprintf("%d of %d messages, from %.50s on, to %.255s",
			r.published, len(x.Refs), x.Refs[0], cmp.Or(x.ToQueue, "the queues that had lost them"))})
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

func (r *republishing) validate() error {
	n := len(r.Refs)
	switch {
	case n == 0 || n > timeline.MessagesMax:
		return fmt.Errorf("refs must name 1 to %d messages from the result of a search", timeline.MessagesMax)
	case len(r.Run) > runBytesMax:
		return fmt.Errorf("run is longer than %d bytes", runBytesMax)
	case (r.Destinations != nil && len(r.Destinations) != n) || (r.Records != nil && len(r.Records) != n) ||
		(r.Former != nil && len(r.Former) != n):
		return errors.New("destinations, records and former must have the same length as refs")
	case r.Destinations != nil && r.ToQueue != "":
		return errors.New("give to_queue or destinations, but not both")
	case r.Records != nil && r.destinationsOf(0) == nil:
		return errors.New("records need to_queue or destinations")
	}
	named := map[[2]string]bool{}
	for i, ref := range r.Refs {
		key := [2]string{ref, strings.Join(r.destinationsOf(i), "")}
		if named[key] || (r.Records != nil && !wellFormed(r.Records[i])) {
			return fmt.Errorf("message %.50q is malformed or named twice", ref)
		}
		named[key] = true
	}
	return nil
}

// destinationsOf returns the queues for one of the request's refs. "" stands for the message's exchange.
func (r *republishing) destinationsOf(i int) []string {
	switch {
	case r.ToQueue != "":
		return []string{r.ToQueue}
	case r.Destinations != nil:
		return r.Destinations[i : i+1]
	}
	return r.lostBy[r.Refs[i]]
}

// readHistory finds the messages of a request, unless the caller has read them from a backup, and the
// copies that were made of them before.
func (c *Cluster) readHistory(ctx context.Context, r *republishing) (err error) {
	vhost := r.session.Vhost()
	if r.Records == nil {
		search := api.MessageSearch{Bodies: true, Destinations: r.destinationsOf(0) == nil}
		refs := slices.Compact(slices.Sorted(slices.Values(r.Refs)))
		if r.found, err = c.o.Timeline.Find(ctx, timeline.Request{MessageSearch: search, Vhost: vhost, Refs: refs}); err != nil {
			return err
		}
	} else {
		r.found = givenRecords(&r.Republish)
	}
	r.lostBy = map[string][]string{}
	for i := range r.found.Messages {
		r.lostBy[r.found.Messages[i].Ref] = r.found.Messages[i].Destinations
	}
	wanted := map[string]bool{}
	for _, mark := range r.found.Marks {
		wanted[mark] = true
	}
	if r.SkipRepeated || r.Run != "" {
		r.earlier, err = c.o.Timeline.Marked(ctx, vhost, wanted)
	}
	return err
}

// givenRecords returns the messages that the caller has read from a backup.
func givenRecords(x *api.Republish) timeline.Result {
	found := timeline.Result{Records: map[string][]byte{}, Marks: map[string]string{}}
	for i, ref := range x.Refs {
		found.Records[ref] = x.Records[i]
		found.Marks[ref] = timeline.Mark(ref, x.Records[i])
	}
	return found
}

// republishAll publishes the messages of a request whose records were found.
func (c *Cluster) republishAll(ctx context.Context, r *republishing) (done api.Republished, err error) {
	for found := &r.found; err == nil && done.Count < len(r.Refs); {
		switch ref := r.Refs[done.Count]; {
		case r.SkipRepeated && found.Copies[ref]:
			done.Repeated++
		case found.Records[ref] != nil:
			err = c.returnMessage(ctx, r, &done)
		case found.LeftOut[ref] && done.Count == 0:
			err = errors.New("the messages are too large for one request: name fewer, in the order of the search's result")
		case found.LeftOut[ref]:
			return done, nil
		case r.SkipMissing && len(found.Gaps) == 0:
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

// returnMessage gives the next message of a request to each of its destinations that lacks a copy.
func (c *Cluster) returnMessage(ctx context.Context, r *republishing, done *api.Republished) error {
	ref, queues := r.Refs[done.Count], r.destinationsOf(done.Count)
	repeated := 0
	for _, queue := range queues {
		byThisRun, byOther := r.copiesFor(ref, queue)
		if byThisRun {
			continue
		}
		if byOther && r.SkipRepeated {
			repeated++
			continue
		}
		former := r.found.Former[ref][queue]
		if r.Former != nil {
			former = r.Former[done.Count]
		}
		if err := c.republish(ctx, r, ref, queue, former); err != nil {
			return err
		}
		r.published++
	}
	switch {
	case len(queues) == 0 && len(r.found.Gaps) > 0:
		return api.Unavailable{Err: fmt.Errorf("cannot find out which queues have lost message %s: %s", ref, r.found.Gaps[0])}
	case len(queues) == 0:
		done.NotLost++
	case repeated == len(queues):
		done.Repeated++
	}
	return nil
}

// copiesFor reports who has already republished a message for a queue. A copy in another of the message's
// own queues does not count, because each has lost it separately.
func (r *republishing) copiesFor(ref, queue string) (byThisRun, byOther bool) {
	for _, x := range r.earlier[r.found.Marks[ref]] {
		ours := r.Run != "" && x.Connection == r.name
		same := x.Queue == queue || queue == ""
		_, sibling := r.found.Former[ref][x.Queue]
		byThisRun = byThisRun || (ours && same)
		byOther = byOther || (!ours && (same || !sibling || x.Queue == "" || r.ToQueue != ""))
	}
	return byThisRun, byOther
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
func (c *Cluster) republish(ctx context.Context, r *republishing, ref, queue string, former api.FormerState) error {
	t, found := r.session, &r.found
	var rec message.Record
	if err := message.ParseRecord(found.Records[ref], &rec); err != nil {
		return err
	}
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

// admitRepublished applies the checks of every publish, except that the message keeps its user-id.
func (c *Cluster) admitRepublished(ctx context.Context, t *adminSession, rec *message.Record) error {
	intake := c.intake(ctx, t.User(), t.Vhost())
	intake.Open(t.Vhost(), t.User(), func() bool { return true })
	if err := errorIfBlocked(intake.Blocked()); err != nil {
		return err
	}
	if err := intake.CheckSize(uint64(len(rec.Body))); err != nil {
		return err
	}
	if err := intake.CheckRecord(rec); err != nil {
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
	if len(rec.Exchange) == 0 {
		return fmt.Errorf("the message reaches no queue, because '%s' does not exist: declare it, or name another queue", rec.RoutingKey)
	}
	return fmt.Errorf("the message with the key '%s' reaches no queue: add a binding, or name an existing queue", rec.RoutingKey)
}
