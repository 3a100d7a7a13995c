package management

import (
	"cmp"
	"context"
	"encoding/json"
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
	"github.com/understudy-mq/understudy/session/auth"
)

// FindMessages searches a vhost's message history. A user without the administrator's tag sees only
// the queues that the user may read. progress may be nil.
func (c *Cluster) FindMessages(
	ctx context.Context, user, vhost string, s api.MessageSearch, progress func(string),
) (api.MessageHistory, error) {
	r := timeline.Request{MessageSearch: s, Vhost: vhost, Progress: progress}
	if err := cmp.Or(timeline.Validate(s), c.restrict(ctx, user, &r)); err != nil {
		return api.MessageHistory{}, err
	}
	query, _ := json.Marshal(s) // it always encodes
	c.scoped(ctx).audit.Keep(audit.Event{Event: "messages_searched", By: user, Vhost: vhost, Text: string(query)})
	result, err := c.o.Timeline.Find(ctx, r)
	if err == nil && len(result.Records) > 0 {
		err = c.awaitStandbyOf(ctx, vhost)
	}
	if err != nil {
		return api.MessageHistory{}, err
	}
	if r.MayRead == nil && len(result.Messages) > 0 {
		nameClients(result.Messages, c.Connections(ctx))
	}
	return WithBodies(result), nil
}

// restrict limits a search to the queues that a user may read.
func (c *Cluster) restrict(ctx context.Context, user string, r *timeline.Request) error {
	if api.IsLocal(ctx) || c.accounts.Tagged(ctx, user, api.TagAdministrator) {
		return nil
	}
	access, err := c.enter(ctx, user, r.Vhost)
	if err != nil {
		return err
	}
	r.MayRead = func(queue string) bool { return access.May(auth.Read, auth.Queue, queue) == "" }
	if r.Queue != "" {
		if refusal := access.May(auth.Read, auth.Queue, r.Queue); refusal != "" {
			return api.Forbidden{Err: errors.New(refusal)}
		}
	}
	if strings.Contains(r.Outcome, "unroutable") {
		return api.Forbidden{Err: errors.New("only an administrator may search for unroutable messages, because they are in no queue")}
	}
	return nil
}

// awaitStandbyOf keeps the bodies of a vhost with synchronous replication from a reader until the
// standby has them.
func (c *Cluster) awaitStandbyOf(ctx context.Context, vhost string) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	home, _ := c.accounts.Vhost(vhost)
	for _, group := range home.Groups() {
		if c.o.Standby.AwaitStandby(ctx, group, vhost) != nil {
			return api.Unavailable{
				Err: fmt.Errorf("vhost '%s' has link-confirm: sync, and the standby is behind: search without bodies", vhost),
			}
		}
	}
	return nil
}

// WithBodies returns the result of a search with the properties and bodies that it has read.
func WithBodies(r timeline.Result) api.MessageHistory {
	for i := range r.Messages {
		if row, err := messageRow(r.Records[r.Messages[i].Ref], nil, nil, api.EncodingAuto, nil); err == nil {
			r.Messages[i].Message = &row
		}
	}
	return r.MessageHistory
}

// nameClients adds the names that open connections have given themselves, which the log does not
// have.
func nameClients(found []api.FoundMessage, open []api.Connection) {
	byName := map[string]*api.Connection{}
	for i := range open {
		byName[open[i].Name] = &open[i]
	}
	for i := range found {
		for _, events := range [][]api.MessageEvent{found[i].Events, found[i].Now} {
			for k, e := range events {
				if x := byName[e.Connection]; x != nil && x.User == e.User && x.ConnectedAt <= e.Time {
					events[k].Client = x.UserProvidedName
				}
			}
		}
	}
}

// RepublishMessages publishes messages of the history again as a user, in the given order. It stops
// at the first that fails.
func (c *Cluster) RepublishMessages(ctx context.Context, user, vhost string, x api.Republish) (done api.Republished, err error) {
	if len(x.Refs) == 0 || len(x.Refs) > timeline.MessagesMax {
		return done, fmt.Errorf("refs must name 1 to %d messages from the result of a search", timeline.MessagesMax)
	}
	r := timeline.Request{MessageSearch: api.MessageSearch{Since: x.Since, Bodies: true}, Vhost: vhost, Refs: x.Refs}
	if err := cmp.Or(c.restrict(ctx, user, &r), errorIfBlocked(c.intake(ctx, user, vhost).Blocked())); err != nil {
		return done, err
	}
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
	found, err := c.recordsFor(ctx, r, x.Records)
	if err != nil {
		return done, err
	}
	own := c.For(ctx) // a failed read must not replace the count in the response
	for _, ref := range x.Refs {
		switch record := found.Records[ref]; {
		case record != nil:
			err = own.republish(ctx, t, record, x.ToQueue)
		case !found.LeftOut[ref]:
			err = api.NotFound{
				Err: errors.New(strings.Join(append([]string{"the history does not have message " + ref}, found.Gaps...), "; ")),
			}
		case done.Count == 0:
			err = errors.New("the messages are too large for one request: name fewer, in the order of the search's result")
		}
		if err != nil || found.LeftOut[ref] {
			break
		}
		done.Count++
	}
	if err != nil {
		done.Error = err.Error()
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "messages_republished", By: user, Vhost: vhost,
		Text: fmt.Sprintf("%d of %d messages, from %.50s on, to %.255s",
			done.Count, len(x.Refs), x.Refs[0], cmp.Or(x.ToQueue, "their exchanges"))})
	if done.Count == 0 {
		return done, err
	}
	return done, nil
}

// recordsFor returns the records of the messages to republish: those that the caller has read from
// a backup, or else those of the history.
func (c *Cluster) recordsFor(ctx context.Context, r timeline.Request, given [][]byte) (found timeline.Result, err error) {
	switch {
	case given == nil:
		return c.o.Timeline.Find(ctx, r)
	case r.MayRead != nil: // a record's AMQP 1.0 sections could name another user than its properties
		return found, api.Forbidden{Err: errors.New("only an administrator may republish messages from a backup")}
	case len(given) != len(r.Refs):
		return found, errors.New("records and refs must have the same length")
	}
	found.Records = map[string][]byte{}
	for i, ref := range r.Refs {
		if found.Records[ref] != nil || !wellFormed(given[i]) {
			return found, fmt.Errorf("message %.50q is malformed or named twice", ref)
		}
		found.Records[ref] = given[i]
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

// republish publishes a stored record to a queue, or to its own exchange if queue is "".
func (c *Cluster) republish(ctx context.Context, t *adminSession, record []byte, queue string) error {
	var rec message.Record
	if err := message.ParseRecord(record, &rec); err != nil {
		return err
	}
	intake := c.intake(ctx, t.User(), t.Vhost())
	if err := errorIfBlocked(intake.Blocked()); err != nil {
		return err
	}
	if err := intake.CheckSize(uint64(len(rec.Body))); err != nil {
		return err
	}
	if queue != "" {
		rec.Exchange = nil
		rec.RoutingKey = []byte(queue)
		rec.Properties = message.CutHeaders(rec.Properties, nil, func(key, _ []byte) bool {
			return string(key) == "CC" || string(key) == "BCC"
		})
	}
	if err := intake.CheckRecord(&rec); err != nil {
		return err
	}
	if text := t.Forbids(&rec); text != "" {
		return api.Forbidden{Err: errors.New(text)}
	}
	// An unroutable attempt would join the history, and the next attempt would then publish two
	// messages.
	unroutable := fmt.Errorf("the message with the key '%s' reaches no queue: add a binding, or name an existing queue", rec.RoutingKey)
	found := ask(c, t.Vhost(), routeOf, unrouted{t.Vhost(), message.AppendRecord(nil, &rec)})
	if found.Error != "" && !c.hasExchange(t.Vhost(), string(rec.Exchange)) {
		return errors.New(found.Error)
	}
	if found.Error == "" && len(found.Way.Queues)+len(found.Way.Delayed) == 0 {
		return cmp.Or(c.Err(), unroutable)
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	routed, err := t.publish(ctx, rec)
	if err == nil && !routed {
		return unroutable
	}
	return err
}
