package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session"
)

// An action finds its messages by a read, and then submits one command for each, which names the message
// by its number. The session is opened before the read. It ends with its vhost and at a failover, so
// a number means the same message in the command as in the read.

// The reasons for which an action leaves a message.
const (
	whyMissing = "the handle names no message here: the message has left, or it belongs to another queue or history"
	whyUnacked = "a consumer holds it: pause the queue, and try again when the consumer has returned it"
	whyRetry   = "it waits for a delayed retry or its delivery time: pause the queue, and release the message first"
	whyLetter  = "it waits to be dead-lettered: run understudy upgrade finish, and try again"
	whyTransit = "it is on its way to another fragment: try again"
	whyGone    = "it was delivered, expired or changed its state during the request"
	whyFull    = "the destination queue is full"
)

// repair is the state of one RepairMessages request.
type repair struct {
	*selection
	action    api.RepairAction
	user      string
	forbidden int // the number of messages that the user's permissions have left
	earlier   int // the number of messages that earlier requests with the same handles have done
	out       api.Repaired
}

// RepairMessages removes, moves, cancels or releases the selected messages; with dry it only lists them.
// It may stop early, and then sets Next or Error in the result. If it returns an error, the request has
// changed nothing.
func (c *Cluster) RepairMessages(
	ctx context.Context, user, vhost string, action api.RepairAction, x api.MessageSelection, dry bool,
) (api.Repaired, error) {
	if err := x.CheckFor(action); err != nil {
		return api.Repaired{}, err
	}
	s, err := c.selectMessages(ctx, user, vhost, &x, api.RepairsMax)
	if err != nil {
		return api.Repaired{}, err
	}
	s.request.Search.Delayed = action.Delayed()
	r := &repair{selection: s, action: action, user: user, out: api.Repaired{DryRun: dry, Messages: []api.RepairedMessage{}}}
	for more := !s.ended(); more; more = err == nil && !s.stops() {
		err = r.inFragment(ctx)
	}
	r.out.Done = len(r.with(api.OutcomeDone))
	changed := !dry && r.out.Done+len(r.with(api.OutcomeUnknown)) > 0
	if changed {
		r.audit()
	}
	switch {
	case err == nil:
		return r.conclude()
	case changed:
		r.out.Error = err.Error()
		return r.out, nil
	}
	return api.Repaired{}, err
}

// inFragment finds and treats the messages of the cursor's fragment.
func (r *repair) inFragment(ctx context.Context) (err error) {
	f := r.fragments[r.cursor.Fragment]
	if err := r.check(f); err != nil {
		return err
	}
	var t *adminSession
	if !r.out.DryRun {
		if t, err = r.open(ctx, f); err != nil {
			return err
		}
		defer t.End()
		if err := r.recall(ctx, f, t); err != nil {
			return err
		}
	}
	rows, err := r.selection.inFragment(ctx)
	if len(rows) == 0 {
		return err
	}
	first := len(r.out.Messages)
	for i := range rows {
		cmd, why := r.command(f, &rows[i])
		x := api.RepairedMessage{HeldMessage: rows[i].HeldMessage, Outcome: api.OutcomeDone, Why: why}
		if why != "" {
			x.Outcome = api.OutcomeLeft
		} else if t != nil {
			x.Outcome = api.OutcomeUnknown
			t.Do(cmd)
		}
		r.out.Messages = append(r.out.Messages, x)
	}
	if err := collectOutcomes(ctx, t, r.out.Messages[first:]); err != nil {
		return err
	}
	return r.awaitStandby(f)
}

// recall finds out what earlier requests for the same action on the same handles have done in a fragment.
func (r *repair) recall(ctx context.Context, f *Cluster, t *adminSession) error {
	if len(r.request.Handles) == 0 {
		return nil
	}
	x := &r.request
	action := xxhash.Sum64(fmt.Appendf(nil, "%q", []any{r.user, r.action, x.Search.Queue, x.Search.Exchange, x.To, x.Handles}))
	n, err := f.countToward(ctx, t, x.Search.Vhost, action, false)
	r.earlier += n
	return err
}

// check returns an error if the action cannot apply to the selection's queue or to its destination.
func (r *repair) check(f *Cluster) error {
	x := &r.request.Search
	if r.action.Delayed() {
		return nil
	}
	v := moves{Cluster: f, access: r.access, vhost: x.Vhost, queue: x.Queue, refusals: map[string]string{}}
	v.groupSources = map[string]string{}
	v.To = r.request.To
	return v.begin()
}

// open opens the session through which the commands pass the permission checks of all protocols. Only a
// move waits for an alarm, because the other actions store nothing.
func (r *repair) open(ctx context.Context, f *Cluster) (*adminSession, error) {
	vhost := r.request.Search.Vhost
	if r.action == api.RepairMove {
		if err := f.publishersBlocked(vhost); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	return f.adminSession(ctx, r.user, vhost)
}

// command returns the command for a message, or else why the action leaves the message.
func (r *repair) command(f *Cluster, x *holdingRow) (cmd entry.Addressed, why string) {
	switch {
	case x.Place == core.HoldingUnacked:
		return nil, whyUnacked
	case x.Place == core.HoldingLetter && !f.hasFeature(r.request.Search.Vhost, feature.WaitingLetterRepair):
		return nil, whyLetter
	case x.Place == core.HoldingInTransit:
		return nil, whyTransit
	case r.action == api.RepairMove && (x.Place == core.HoldingRetry || x.Place == core.HoldingScheduled):
		return nil, whyRetry
	case r.action == api.RepairMove:
		moved := entry.AppendMoved(nil, core.MoveNumber(x.Number, x.Delay), x.Head)
		return &entry.Move{Ref: adminRef(), Queue: x.Queue, To: r.request.To, Messages: moved}, ""
	case x.Place == core.HoldingReady:
		return &entry.Remove{Ref: adminRef(), Queue: x.Queue, Number: x.Number}, ""
	}
	end := &entry.DelayEnd{
		Ref: adminRef(), Delay: x.Delay, Queue: x.Queue, Exchange: x.Exchange, Key: x.Key, Release: r.action == api.RepairRelease,
	}
	if why = session.MayEndDelay(r.access, end); why != "" {
		r.forbidden++
	}
	return end, why
}

// collectOutcomes waits for the replies to the commands of the messages whose outcome is unknown.
func collectOutcomes(ctx context.Context, t *adminSession, messages []api.RepairedMessage) (err error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	var e session.Event
	for i := range messages {
		x := &messages[i]
		if x.Outcome != api.OutcomeUnknown {
			continue
		}
		if err == nil {
			e, err = t.answer(ctx)
		}
		switch {
		case err != nil && e.Kind != core.EffectRefused:
			x.Why = err.Error()
			continue
		case err != nil: // a failed channel ignores the later commands
			x.Why = err.Error()
		case e.Messages > 0:
			x.Outcome = api.OutcomeDone
			continue
		case e.Consumers > 0:
			x.Why = whyFull
		default:
			x.Why = whyGone
		}
		x.Outcome = api.OutcomeLeft
	}
	return err
}

// with returns the result's messages that have an outcome.
func (r *repair) with(outcome string) []api.RepairedMessage {
	return slices.DeleteFunc(slices.Clone(r.out.Messages), func(x api.RepairedMessage) bool { return x.Outcome != outcome })
}

// conclude completes the result of a request that has not failed.
func (r *repair) conclude() (api.Repaired, error) {
	missing := api.RepairedMessage{HeldMessage: api.HeldMessage{State: "missing"}, Outcome: api.OutcomeLeft, Why: whyMissing}
	if absent := len(r.request.Handles) - len(r.found); absent > 0 && r.earlier >= absent {
		missing.Outcome = api.OutcomeDone
		missing.Why = ""
		r.out.Done += absent
	} else if r.earlier > 0 {
		missing.Outcome = api.OutcomeUnknown
		missing.Why = fmt.Sprintf("an earlier request has %s %d of the %d missing messages", r.action.Past(), r.earlier, absent)
	}
	for _, missing.Handle = range r.request.Handles {
		if !r.found[missing.Handle] {
			r.out.Messages = append(r.out.Messages, missing)
		}
	}
	if r.ended() && !r.cursor.Matched && len(r.request.Handles) == 0 {
		const text = "no message matches: understudy messages find shows where a message went"
		return api.Repaired{}, cmp.Or[error](r.missingExchange(), api.NotFound{Err: errors.New(text)})
	}
	if r.ended() && r.forbidden > 0 && r.forbidden == len(r.out.Messages) {
		return api.Repaired{}, api.Forbidden{Err: errors.New(r.out.Messages[0].Why)}
	}
	r.cursor.Left = r.cursor.Left || r.out.Done < len(r.out.Messages)
	r.out.Next = r.next()
	r.out.Complete = r.ended() && !r.cursor.Left
	return r.out, nil
}

// audit records the messages that the request has changed or may have changed.
func (r *repair) audit() {
	r.record(r.with(api.OutcomeDone), audit.Done)
	r.record(r.with(api.OutcomeUnknown), audit.Uncertain)
}

func (r *repair) record(messages []api.RepairedMessage, outcome string) {
	if len(messages) == 0 {
		return
	}
	e := audit.Event{
		Event: "messages_" + r.action.Past(), By: r.user, Vhost: r.request.Search.Vhost, Outcome: outcome,
		Count: len(messages), To: r.request.To,
	}
	for _, x := range messages[:min(len(messages), audit.MessagesMax)] {
		place := fmt.Sprintf("queue %.100q", x.Queue)
		if x.Queue == "" {
			place = fmt.Sprintf("exchange %.100q", x.Exchange)
		}
		e.Messages = append(e.Messages, fmt.Sprintf("%s (id %.100q) of %s", x.Handle, x.ID, place))
	}
	e.Text = summarize(&e)
	r.cluster.audit.Keep(e)
}

// summarize returns the text for the record of a repair. It is short, so that it is not truncated.
func summarize(e *audit.Event) string {
	const named = 3
	text := fmt.Sprintf("%d selected, %s", e.Count, strings.Join(e.Messages[:min(e.Count, named)], ", "))
	if e.Count > named {
		text += fmt.Sprintf(", and %d more", e.Count-named)
	}
	if e.To != "" {
		text += fmt.Sprintf("; to queue %q", e.To)
	}
	return text
}
