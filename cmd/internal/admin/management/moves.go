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
	moveAtOnce    = 1000            // the maximum number of messages that one log entry moves
	moveTime      = 5 * time.Second // after this time a request returns its partial result
	headsBytesMax = 8 << 20         // limits the message records that are read for one log entry
)

// moves is the state of one MoveMessages request.
type moves struct {
	*Cluster
	api.Move
	access       *auth.Access
	began        time.Time
	group        uint64
	until        uint64 // the highest message number to move in this group
	vhost, queue string
	only         map[uint64]bool // Move.Numbers as a set
	pace         *pace
	refusals     map[string]string // caches the result of refusal, by destination queue
	groupSources map[string]string // refusal also notes the x-message-group-key of each destination
	adminSession *adminSession     // nil in a dry run, which only counts
	out          api.Moved
}

// MoveMessages moves ready messages to another queue, or dead letters back to their original
// queues. Even after a failure, each message is in exactly one of the two queues. A retry moves no
// message twice, because a moved message gets a new number.
func (c *Cluster) MoveMessages(ctx context.Context, user, vhost, queue string, x api.Move, dry bool) (api.Moved, error) {
	v := &moves{Cluster: c, Move: x, vhost: vhost, queue: queue, only: map[uint64]bool{}, pace: newPace(), refusals: map[string]string{},
		groupSources: map[string]string{}, out: api.Moved{Queues: []api.MovedTo{}}}
	for _, n := range x.Numbers {
		v.only[n] = true
	}
	switch {
	case x.Back == (x.To != ""):
		return v.out, errors.New("give either back=true or to=QUEUE, and not both")
	case len(x.Numbers) > api.NumbersMax:
		return v.out, fmt.Errorf("%d message numbers exceed the limit of %d", len(x.Numbers), api.NumbersMax)
	}
	access, err := c.reader(ctx, user, vhost, queue)
	if err != nil {
		return v.out, err
	}
	v.access = access
	v.began = time.Now()
	ctx, cancel := context.WithTimeout(ctx, moveTime+controlTimeout)
	defer cancel()
	for i, f := range c.fragments(vhost) {
		if v.Cluster = f; err == nil && !v.out.More {
			err = v.inGroup(ctx, user, i, dry)
		}
	}
	slices.SortStableFunc(v.out.Queues, func(a, b api.MovedTo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})
	if v.out.Messages > 0 && !dry {
		c.audit.Keep(audit.Event{
			Event: "messages_moved",
			By:    user,
			Vhost: vhost,
			Count: v.out.Messages,
			To:    x.To,
			Text:  fmt.Sprintf("%d of queue %q", v.out.Messages, queue),
		})
	}
	if err != nil && v.out.Messages > 0 {
		err = fmt.Errorf("%d messages were moved and the others are unchanged; it is safe to retry: %w", v.out.Messages, err)
	}
	return v.out, err
}

// inGroup moves the messages of one fragment, or of an ordinary vhost.
func (v *moves) inGroup(ctx context.Context, user string, fragment int, dry bool) (err error) {
	home, _ := v.o.Node.VhostHome(v.vhost)
	v.group = v.groupOf(home.Group)
	if err := v.begin(); err != nil {
		return err
	}
	if v.until = v.Until; v.until == 0 || (home.Fragments != "" && core.FragmentOf(v.until) != fragment) {
		v.until = ask(v.Cluster, v.vhost, lastMessage, v.vhost)
	}
	v.out.Until = cmp.Or(v.Until, v.out.Until, v.until)
	if !dry {
		if err := v.publishersBlocked(v.vhost); err != nil {
			return err
		}
		if v.adminSession, err = v.Cluster.adminSession(ctx, user, v.vhost); err != nil {
			return err
		}
		defer v.adminSession.End()
	}
	return v.run(ctx)
}

// begin checks that the source and destination queues allow the move.
func (v *moves) begin() error {
	if err := v.readableIn(feature.QueueMoveAndPause.Level(), v.vhost); err != nil {
		return err
	}
	if q, there := v.Cluster.queue(v.vhost, v.queue); !there {
		return api.NotFound{Err: fmt.Errorf("no queue '%s' in vhost '%s'", v.queue, v.vhost)}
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
	if text := v.refusal(v.To); text != "" {
		return fmt.Errorf("cannot move messages to queue '%s': %s", v.To, text)
	}
	return nil
}

// run scans the queue repeatedly until a scan moves nothing, because consumers may shift the
// messages' positions during a scan.
func (v *moves) run(ctx context.Context) error {
	earlier := slices.Clone(v.out.Queues) // the counts of the other fragments
	for again := true; again; {
		again = false
		for i := range v.out.Queues {
			if v.out.Queues[i].Left = 0; i < len(earlier) {
				v.out.Queues[i].Left = earlier[i].Left
			}
		}
		for place := 0; ; {
			if time.Since(v.began) > moveTime {
				v.out.More = true
				return nil
			}
			list := askPaced(v.Cluster, v.pace, v.vhost, readyMessages, messageRange{v.vhost, v.queue, place, moveAtOnce})
			if err := v.Err(); err != nil {
				return err
			}
			if len(list) == 0 {
				break
			}
			n, err := v.some(ctx, list)
			if err != nil {
				return err
			}
			place += len(list) - n
			again = again || n > 0
		}
	}
	return nil
}

// wants reports whether a message matches the request's filters.
func (v *moves) wants(x *core.MessageInfo) bool {
	died := x.Extra != nil && x.Extra.Moved
	numberMatches := x.Number <= v.until && (len(v.only) == 0 || v.only[x.Number])
	reasonMatches := v.Reason == "" || (died && x.Extra.FirstReason == v.Reason)
	originMatches := v.From == "" || (died && x.Extra.FirstQueue == v.From)
	return numberMatches && reasonMatches && originMatches
}

// batch collects messages with the same destination queue.
type batch struct {
	to       string
	source   string // of the destination's message groups
	messages []byte
	reasons  []string // why each message was dead-lettered, or ""
	read     int
}

// some moves the messages in list that match the request, and returns their number.
func (v *moves) some(ctx context.Context, list []core.MessageInfo) (moved int, err error) {
	var batches []*batch
	for i := range list {
		x := &list[i]
		if !v.wants(x) {
			continue
		}
		to, reason := v.To, ""
		if x.Extra != nil && x.Extra.Moved {
			to = cmp.Or(v.To, x.Extra.FirstQueue)
			reason = x.Extra.FirstReason
		}
		if text := v.refusal(to); text != "" || v.adminSession == nil {
			v.count(to, reason, text)
			continue
		}
		at := slices.IndexFunc(batches, func(b *batch) bool { return b.to == to })
		if at < 0 {
			at = len(batches)
			batches = append(batches, &batch{to: to, source: v.groupSources[to]})
		}
		b := batches[at]
		if err := v.add(b, x, reason); err != nil {
			return moved, err
		}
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
func (v *moves) add(b *batch, x *core.MessageInfo, reason string) error {
	var head []byte
	if x.GoesAsPublished(b.to) || b.source != "" {
		record, err := v.groups.Content(v.group, x.Loc, x.Size)
		if err != nil {
			return nil //nolint:nilerr // a consumer has taken it meanwhile
		}
		head = x.HeadFor(b.to, b.source, record)
		b.read += len(record)
	}
	b.messages = entry.AppendMoved(b.messages, x.Number, head)
	b.reasons = append(b.reasons, reason)
	return nil
}

// send submits the move of a batch, empties the batch, and returns the number of moved messages.
func (v *moves) send(ctx context.Context, b *batch) (moved int, err error) {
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

// refusal returns why messages cannot be moved to a queue, or "" if they can.
func (v *moves) refusal(to string) string {
	text, known := v.refusals[to]
	if known {
		return text
	}
	q, there := v.Cluster.queue(v.vhost, to)
	switch {
	case to == "":
		text = "they are not dead letters"
	case to == v.queue:
		text = "they are already in that queue"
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
		return &entry.QueuePause{Ref: adminRef(), Name: name, Paused: paused}, c.readableIn(feature.QueueMoveAndPause.Level(), vhost)
	})
	if err == nil {
		what := map[bool]string{true: "queue_paused", false: "queue_resumed"}[paused]
		c.audit.Keep(audit.Event{Event: what, By: user, Vhost: vhost, Text: name})
	}
	return err
}
