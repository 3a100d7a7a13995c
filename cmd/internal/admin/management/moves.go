package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	moveAtOnce    = 1000                   // the maximum number of messages that one log entry moves
	moveTime      = 5 * time.Second        // after this time a request returns its partial result
	briefTime     = 200 * time.Millisecond // the same for a poll
	headsBytesMax = 8 << 20                // limits the message records that are read for one log entry
)

// moves is the state of one MoveMessages request.
type moves struct {
	*Cluster
	api.Move
	access       *auth.Access
	ends         time.Time
	scope        scope
	counted      *scope // gets the numbers of the messages; nil unless the request makes a preview
	group        uint64
	until        uint64 // the highest message number to move in this group
	vhost, queue string
	only         map[uint64]bool // Move.Numbers as a set
	pace         *pace
	refusals     map[string]string // caches the result of refusalOf, by destination queue
	groupSources map[string]string // refusalOf also notes the x-message-group-key of each destination
	adminSession *adminSession     // nil in a dry run, which only counts
	out          api.Moved
}

// MoveMessages moves a queue's messages to another queue, returns dead letters to the queues that gave them up, or
// purges. Even after a failure, each message is in exactly one of the two queues. A retry moves no message twice,
// because a moved message gets a new number.
func (c *Cluster) MoveMessages(ctx context.Context, user, vhost, queue string, x api.Move, dry bool) (_ api.Moved, err error) {
	v := &moves{Cluster: c, Move: x, vhost: vhost, queue: queue, only: map[uint64]bool{}, pace: newPace(), refusals: map[string]string{},
		groupSources: map[string]string{}, out: api.Moved{Queues: []api.MovedTo{}}}
	for _, n := range x.Numbers {
		v.only[n] = true
	}
	switch {
	case (x.Back || x.Purge) == (x.To != "") || (x.Back && x.Purge):
		return v.out, errors.New("give exactly one of back=true, to=QUEUE and purge=true")
	case len(x.Numbers) > api.NumbersMax:
		return v.out, fmt.Errorf("%d message numbers exceed the limit of %d", len(x.Numbers), api.NumbersMax)
	}
	if v.access, err = c.reader(ctx, user, vhost, queue); err != nil {
		return v.out, err
	}
	fragments := c.fragments(vhost)
	if err := v.bind(fragments, dry); err != nil {
		return v.out, err
	}
	ctx, cancel := context.WithTimeout(ctx, moveTime+controlTimeout)
	defer cancel()
	for i, f := range fragments {
		if v.Cluster = f; err == nil && !v.out.More {
			v.until = v.scope.Until[i]
			err = v.inGroup(ctx, user, dry)
		}
	}
	if v.counted != nil && !v.out.More {
		v.scope.Seen = v.counted.Seen
	}
	v.out.Preview = tokenOf(v.scope)
	v.out.Total = max(v.out.Total, v.out.Messages)
	slices.SortStableFunc(v.out.Queues, func(a, b api.MovedTo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})
	if v.out.Messages == 0 || dry {
		return v.out, err
	}
	done := map[bool]string{false: "moved", true: "removed"}[x.Purge]
	c.audit.Keep(audit.Event{
		Event: "messages_" + done,
		By:    user,
		Vhost: vhost,
		Count: v.out.Messages,
		To:    x.To,
		Text:  fmt.Sprintf("%d of queue %q", v.out.Messages, queue),
	})
	if err != nil {
		err = fmt.Errorf("at least %d messages were %s; it is safe to retry: %w", v.out.Messages, done, err)
	}
	return v.out, err
}

// bind sets the request's scope and the end of its time. Without a preview, the scope has all present messages.
func (v *moves) bind(fragments []*Cluster, dry bool) (err error) {
	v.ends = time.Now().Add(map[bool]time.Duration{false: moveTime, true: briefTime}[v.Brief])
	if v.scope, err = v.scopeOf(v.vhost, v.Preview); err != nil {
		return err
	}
	if v.Preview == "" {
		for i, f := range fragments {
			until := v.Until
			if until == 0 || (len(fragments) > 1 && core.FragmentOf(until) != i) {
				until = ask(f, v.vhost, lastMessage, v.vhost)
			}
			v.scope.Until = append(v.scope.Until, until)
		}
		if dry {
			v.counted = &scope{Seen: map[uint64][2]uint64{}}
		}
	}
	if len(v.scope.Until) != len(fragments) {
		return errors.New("the preview belongs to another action")
	}
	v.out.Until = cmp.Or(v.Until, v.scope.Until[0])
	return v.Err()
}

// inGroup moves the messages of one fragment, or of an ordinary vhost.
func (v *moves) inGroup(ctx context.Context, user string, dry bool) (err error) {
	home, _ := v.o.Node.VhostHome(v.vhost)
	v.group = v.groupOf(home.Group)
	if err := v.begin(); err != nil {
		return err
	}
	if dry {
		return v.run(ctx)
	}
	if err := v.publishersBlocked(v.vhost); err != nil && !v.Purge {
		return err
	}
	if v.adminSession, err = v.Cluster.adminSession(ctx, user, v.vhost); err != nil {
		return err
	}
	defer v.adminSession.End()
	if _, err := v.countToward(ctx, v.adminSession, v.vhost, v.scope.Action, v.Purge); err != nil {
		return err
	}
	if err := v.run(ctx); err != nil {
		return err
	}
	total, err := v.countToward(ctx, v.adminSession, v.vhost, v.scope.Action, v.Purge) // an earlier request may have run on meanwhile
	v.out.Total += total
	return err
}

// begin checks that the source and destination queues allow the move.
func (v *moves) begin() error {
	if q, there := v.Cluster.queue(v.vhost, v.queue); !there {
		return cmp.Or(v.Err(), error(api.NotFound{Err: fmt.Errorf("no queue '%s' in vhost '%s'", v.queue, v.vhost)}))
	} else if q.Stream != nil {
		return fmt.Errorf("queue '%s' is a stream, which keeps its messages", v.queue)
	}
	if v.To == "" {
		return nil
	}
	if err := v.needQueue(v.vhost, v.To); err != nil {
		return err
	}
	if text := v.access.May(auth.Write, auth.Queue, v.To); text != "" {
		return api.Forbidden{Err: errors.New(text)}
	}
	if text := v.refusalOf(&core.Holding{}, v.To); text != "" {
		return fmt.Errorf("cannot move messages to queue '%s': %s", v.To, text)
	}
	return nil
}

// run scans the queue repeatedly until a scan moves nothing, because consumers may shift the
// messages' positions during a scan.
func (v *moves) run(ctx context.Context) error {
	earlier := slices.Clone(v.out.Queues) // the counts of the other fragments
	for again := true; again && !v.out.More; {
		for i := range v.out.Queues {
			if v.out.Queues[i].Left = 0; i < len(earlier) {
				v.out.Queues[i].Left = earlier[i].Left
			}
		}
		before := v.out.Messages
		if err := v.scanLetters(ctx); err != nil {
			return err
		}
		if err := v.scanReady(ctx); err != nil {
			return err
		}
		again = v.adminSession != nil && v.out.Messages > before
	}
	return nil
}

// continues reports whether a scan that has more to examine has the time for it.
func (v *moves) continues() bool {
	v.out.More = time.Now().After(v.ends)
	return !v.out.More
}

// scanLetters treats the dead letters that wait in the queue for a route.
func (v *moves) scanLetters(ctx context.Context) error {
	search := core.HoldingSearch{Vhost: v.vhost, Queue: v.queue, Delayed: true, Letters: true}
	for more := v.hasFeature(v.vhost, feature.WaitingLetterRepair); more; {
		found := askPaced(v.Cluster, v.pace, v.vhost, waitingLetters, search)
		if _, err := v.some(ctx, found.List); err != nil {
			return err
		}
		search.From = found.Next
		more = found.More && v.continues()
	}
	return v.Err()
}

func (v *moves) scanReady(ctx context.Context) error {
	for place, more := 0, true; more; {
		var list []core.Holding
		for _, x := range askPaced(v.Cluster, v.pace, v.vhost, readyMessages, messageRange{v.vhost, v.queue, place, moveAtOnce}) {
			list = append(list, core.Holding{MessageInfo: x, Queue: v.queue})
		}
		n, err := v.some(ctx, list)
		if err != nil {
			return err
		}
		place += len(list) - n
		more = len(list) == moveAtOnce && v.continues()
	}
	return v.Err()
}

// causeOf returns the death for which a message is listed, or the zero value if it is no dead letter.
func causeOf(x *core.Holding) core.Death {
	if x.State == core.HoldingLetter {
		return core.Cause(append([]core.Death{{Queue: x.Queue, Reason: x.Reason}}, x.Deaths()...))
	}
	return core.Cause(x.Deaths())
}

// wants reports whether a message is in the request's scope, and matches its filters.
func (v *moves) wants(number uint64, cause core.Death) bool {
	numberMatches := number <= v.until && v.scope.has(number) && (len(v.only) == 0 || v.only[number])
	return numberMatches && (v.Reason == "" || cause.Reason == v.Reason) && (v.From == "" || cause.Queue == v.From)
}

// batch collects messages with the same destination queue.
type batch struct {
	to       string
	source   string // of the destination's message groups
	messages []byte
	removals []entry.Addressed // instead of messages, in a purge
	reasons  []string          // why each message was dead-lettered, or ""
	read     int
}

// some moves the messages in list that match the request, and returns their number.
func (v *moves) some(ctx context.Context, list []core.Holding) (moved int, err error) {
	var batches []*batch
	for i := range list {
		x := &list[i]
		cause := causeOf(x)
		if !v.wants(x.Number, cause) {
			continue
		}
		if v.counted != nil {
			v.counted.add(x.Number)
		}
		to, reason := v.To, cause.Reason
		if v.Back {
			to = cause.Queue
		}
		if text := v.refusalOf(x, to); text != "" || v.adminSession == nil {
			v.count(to, reason, text)
			continue
		}
		at := slices.IndexFunc(batches, func(b *batch) bool { return b.to == to })
		if at < 0 {
			at = len(batches)
			batches = append(batches, &batch{to: to, source: v.groupSources[to]})
		}
		b := batches[at]
		v.add(b, x, reason)
		if b.read >= headsBytesMax {
			n, err := v.send(ctx, b)
			moved += n
			if err != nil {
				return moved, err
			}
		}
	}
	for _, b := range batches {
		n, err := v.send(ctx, b)
		moved += n
		if err != nil {
			return moved, err
		}
	}
	return moved, nil
}

// add adds a message to a batch that is to be moved. It also reads the start of the stored message
// from the log, if the destination queue needs that.
func (v *moves) add(b *batch, x *core.Holding, reason string) {
	var head []byte
	if !v.Purge && (x.Revives(b.to) || b.source != "") {
		record, err := v.groups.Content(v.group, x.Loc, x.Size)
		if err != nil { // a consumer has taken it meanwhile
			return
		}
		head = x.HeadFor(b.to, b.source, record)
		b.read += len(record)
	}
	switch {
	case !v.Purge:
		b.messages = entry.AppendMoved(b.messages, core.MoveNumber(x.Number, x.Delay), head)
	case x.Delay != 0:
		b.removals = append(b.removals, &entry.DelayEnd{Ref: adminRef(), Queue: v.queue, Delay: x.Delay})
	default:
		b.removals = append(b.removals, &entry.Remove{Ref: adminRef(), Queue: v.queue, Number: x.Number})
	}
	b.reasons = append(b.reasons, reason)
}

// remove submits the removals of a batch, and returns the number of removed messages.
func (v *moves) remove(ctx context.Context, b *batch) (removed int, err error) {
	for _, cmd := range b.removals {
		v.adminSession.Do(cmd)
	}
	for _, reason := range b.reasons {
		e, err := v.adminSession.answer(ctx)
		if err != nil {
			return removed, err
		}
		if e.Messages > 0 {
			v.count("", reason, "")
			removed++
		}
	}
	return removed, nil
}

// send submits the move of a batch, empties the batch, and returns the number of moved messages.
func (v *moves) send(ctx context.Context, b *batch) (moved int, err error) {
	if v.Purge {
		return v.remove(ctx, b)
	}
	reasons := b.reasons
	if len(reasons) == 0 {
		return 0, nil
	}
	e, err := v.adminSession.do(ctx, &entry.Move{Ref: adminRef(), Queue: v.queue, To: b.to, Messages: b.messages})
	b.messages = nil
	b.reasons = nil
	b.read = 0
	if err != nil {
		return 0, err
	}
	// The reply has only totals. If consumers took some messages meanwhile, the counts by reason are approximate.
	for i, reason := range reasons[:e.Messages+e.Consumers] {
		if i < int(e.Messages) {
			v.count(b.to, reason, "")
		} else {
			v.count(b.to, reason, "the queue is full")
		}
	}
	return int(e.Messages), nil
}

// count adds a message to the result: as left behind if refusal gives a reason, and
// otherwise as moved.
func (v *moves) count(to, reason, refusal string) {
	row := v.row(to, reason)
	if refusal != "" {
		row.Left++
		row.Why = refusal
		return
	}
	row.Messages++
	v.out.Messages++
}

func (v *moves) row(to, reason string) *api.MovedTo {
	at := slices.IndexFunc(v.out.Queues, func(x api.MovedTo) bool { return x.Name == to && x.Reason == reason })
	if at < 0 {
		at = len(v.out.Queues)
		v.out.Queues = append(v.out.Queues, api.MovedTo{Name: to, Reason: reason})
	}
	return &v.out.Queues[at]
}

// refusalOf returns why a message cannot be moved to a queue, or "" if it can.
func (v *moves) refusalOf(x *core.Holding, to string) string {
	if to == v.queue && x.State != core.HoldingLetter {
		return "they are already in that queue"
	}
	text, known := v.refusals[to]
	if known || v.Purge {
		return text
	}
	q, there := v.Cluster.queue(v.vhost, to)
	switch {
	case to == "":
		text = "they are not dead letters"
	case !there:
		text = "the queue no longer exists"
	case q.Stream != nil:
		text = "it is a stream"
	case q.Exclusive:
		text = "it is exclusive to a connection"
	default:
		text = v.access.May(auth.Write, auth.Queue, to)
	}
	v.refusals[to] = text
	v.groupSources[to] = q.GroupSource()
	return text
}

// PauseQueue pauses or resumes a queue's deliveries.
func (c *Cluster) PauseQueue(ctx context.Context, user, vhost, name string, paused bool) error {
	err := c.run(ctx, user, vhost, func() (entry.Addressed, error) {
		return &entry.QueuePause{Ref: adminRef(), Name: name, Paused: paused}, nil
	})
	if err == nil {
		what := map[bool]string{true: "queue_paused", false: "queue_resumed"}[paused]
		c.audit.Keep(audit.Event{Event: what, By: user, Vhost: vhost, Text: name})
	}
	return err
}
