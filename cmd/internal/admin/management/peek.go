package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// peekBytesMax limits the message data that one PeekMessages request reads.
const peekBytesMax = 1 << 20

// enter returns a user's permissions for a call that opens no session. Such a call counts toward no
// limit, but a limit of zero connections keeps the user out. Errors: NotFound, Forbidden.
func (c *Cluster) enter(ctx context.Context, user, vhost string) (*auth.Access, error) {
	limits, ok := c.limitsOf(vhost)
	if !ok {
		return nil, noVhost(vhost)
	}
	access, enters := c.accounts.Enter(ctx, user, vhost, func(exchange string) bool {
		kind, known := c.exchangeType(vhost, exchange)
		return !known || kind == "topic"
	})
	switch {
	case !enters:
		return nil, api.Forbidden{Err: fmt.Errorf("access to vhost '%s' refused for user '%s'", vhost, user)}
	case storedLimit(limits, api.LimitConnections) == 0 || access.Limits().Connections == 0 || access.Limits().Channels == 0:
		return nil, api.Forbidden{
			Err: fmt.Errorf("access to vhost '%s' refused for user '%s': the limit of connections or channels is 0", vhost, user),
		}
	}
	return access, nil
}

// reader returns a user's permissions, or an error if the user may not read the queue or the queue
// is exclusive.
func (c *Cluster) reader(ctx context.Context, user, vhost, queue string) (*auth.Access, error) {
	access, err := c.enter(ctx, user, vhost)
	if err != nil {
		return nil, err
	}
	if refusal := access.May(auth.Read, auth.Queue, queue); refusal != "" {
		return nil, api.Forbidden{Err: errors.New(refusal)}
	}
	if q, _ := c.queue(vhost, queue); q.Exclusive {
		return nil, fmt.Errorf("cannot obtain exclusive access to locked queue '%s' in vhost '%s'", queue, vhost)
	}
	return access, c.Err()
}

// PeekMessages shows ready messages of a queue and leaves them as they are. One that a consumer
// takes meanwhile is left out.
func (c *Cluster) PeekMessages(ctx context.Context, user, vhost, queue string, p api.Peek) (api.Peeked, error) {
	access, err := c.reader(ctx, user, vhost, queue)
	if err != nil {
		return api.Peeked{}, err
	}
	all := c.fragments(vhost)
	barred := session.Barred(c.o.Reports, access, vhost)
	if len(all) == 1 {
		return c.peekMessages(vhost, queue, p, barred)
	}
	out := api.Peeked{Messages: []api.PeekedMessage{}}
	full := false
	for _, f := range all { // one fragment after another
		rest := api.Peek{From: max(p.From-out.Total, 0), Count: p.Count - len(out.Messages), Truncate: p.Truncate}
		if full {
			rest.Count = 0
		}
		part, err := f.peekMessages(vhost, queue, rest, barred)
		if err != nil {
			return api.Peeked{}, err
		}
		for _, x := range part.Messages {
			x.Place += out.Total
			out.Messages = append(out.Messages, x)
		}
		out.Total, full = out.Total+part.Total, full || rest.From+len(part.Messages) < part.Total
	}
	for i, x := range out.Messages {
		out.Messages[i].MessageCount = uint32(out.Total - x.Place - 1)
	}
	return out, nil
}

// peekMessages reads ready messages without consuming them, in one Raft group: that of an ordinary
// vhost, or of one fragment.
func (c *Cluster) peekMessages(vhost, queue string, p api.Peek, barred core.ReportSet) (api.Peeked, error) {
	home, _ := c.o.Node.VhostHome(vhost)
	found := ask(c, vhost, peekAt, peekRequest{vhost, queue, p, barred})
	out := found.Messages.value
	switch {
	case found.Refusal != "":
		return out, api.Forbidden{Err: errors.New(found.Refusal)}
	case !found.OK:
		return out, api.NotFound{Err: fmt.Errorf("no queue '%s' in vhost '%s'", queue, vhost)}
	case found.Error != "":
		return out, errors.New(found.Error)
	case len(out.Messages) == 0:
		return out, nil
	}
	if err := c.awaitStandby(home.Group, vhost); err != nil {
		return api.Peeked{}, err
	}
	return out, nil
}

// awaitStandby returns once a synchronous standby has the messages that were just read, so that no
// caller sees a message that a failover can lose.
func (c *Cluster) awaitStandby(group uint64, vhost string) error {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	if c.o.Standby.AwaitStandby(ctx, c.groupOf(group), vhost) != nil {
		return api.Unavailable{Err: fmt.Errorf(
			"vhost '%s' has link-confirm: sync, and the standby did not catch up within %v: see understudy standby status", vhost, controlTimeout)}
	}
	return nil
}

var peekAt = groups.NewServedQuery[peekRequest, peeked]("peek")

type peekRequest struct {
	Vhost, Queue string
	api.Peek
	Barred core.ReportSet // the broker's reports that the user may not read
}

type peeked struct {
	Messages asJSON[api.Peeked]
	OK       bool   // the queue exists
	Error    string // why a stream cannot be read
	Refusal  string // why the user may not read the queue
}

// peekQueue reads the messages for PeekMessages.
func (c *Cluster) peekQueue(r *groups.Replica, x peekRequest) (found peeked, err error) {
	var list []core.MessageInfo
	var about core.QueueInfo
	var stream, offset uint64
	var total int
	var handles core.Handles
	err = c.view(r, func(m *core.View) {
		if found.Refusal = m.ReportsRefusal(x.Vhost, x.Queue, x.Barred); found.Refusal != "" {
			return
		}
		about, _ = m.Queue(x.Vhost, x.Queue)
		stream, offset = m.StreamPlace(x.Vhost, x.Queue, x.From)
		list, total, found.OK = m.Messages(x.Vhost, x.Queue, x.From, x.Count)
		handles = m.Handles(x.Vhost)
	})
	if err != nil || about.Stream == nil {
		found.Messages.value = c.peekReady(r.ID, list, &x, handles, total)
		return found, err
	}
	if found.Messages.value, err = peekStream(r.State.Read(stream, offset, 0), x.Peek, about.Ready); err != nil {
		found.Error = err.Error()
	}
	return found, nil
}

// peekReady reads the listed messages from the log. total is the queue's number of ready messages.
func (c *Cluster) peekReady(group uint64, list []core.MessageInfo, p *peekRequest, handles core.Handles, total int) api.Peeked {
	out := api.Peeked{Messages: []api.PeekedMessage{}, Total: total}
	for i, bytes := 0, 0; i < len(list) && bytes < peekBytesMax; i++ {
		x := &list[i]
		record, err := c.groups.Content(group, x.Loc, x.Size)
		if err != nil {
			continue // the message was consumed meanwhile
		}
		row, read, err := c.peek(group, x, record, min(p.Truncate, peekBytesMax-bytes))
		if err != nil {
			continue
		}
		bytes += read
		row.Redelivered = x.Redelivered
		row.MessageCount = uint32(out.Total - x.Place - 1)
		handle := handles.Of(p.Queue, x.Number, record)
		out.Messages = append(out.Messages, api.PeekedMessage{Place: x.Place, Number: x.Number, Handle: handle, Message: row})
	}
	return out
}

// peekStream reads messages from a stream that has total messages. Their numbers are their offsets.
func peekStream(r *streams.Reader, p api.Peek, total int) (api.Peeked, error) {
	defer r.Close()
	out := api.Peeked{Messages: []api.PeekedMessage{}, Total: total}
	for place, bytes := p.From, 0; place < total && len(out.Messages) < p.Count && bytes < peekBytesMax; place++ {
		list, err := r.Next(1)
		if len(list) == 0 {
			return out, err
		}
		row, err := messageRow(slices.Clone(list[0].Record), nil, nil, api.EncodingAuto, new(min(p.Truncate, peekBytesMax-bytes)))
		if err != nil {
			return out, err
		}
		bytes += len(list[0].Record)
		row.MessageCount = uint32(total - place - 1)
		out.Messages = append(out.Messages, api.PeekedMessage{Place: place, Number: list[0].Offset, Message: row})
	}
	return out, nil
}

// peek returns the message of a record with up to truncate bytes of its body. It also returns the bytes
// read from the log, including the record.
func (c *Cluster) peek(group uint64, x *core.MessageInfo, record []byte, truncate int) (row api.Message, read int, err error) {
	parts, read, err := c.readParts(group, x.Parts, truncate)
	if err != nil {
		return row, 0, err
	}
	row, err = messageRow(record, parts, x.Extra, api.EncodingAuto, &truncate)
	return row, len(record) + read, err
}

// readParts reads the pieces of a large body, until it has enough bytes.
func (c *Cluster) readParts(group uint64, list []message.Part, enough int) (parts [][]byte, read int, err error) {
	for i := 0; i < len(list) && read < enough; i++ {
		part, err := c.groups.Content(group, list[i].Loc, list[i].Size)
		if err != nil {
			return nil, 0, err
		}
		parts = append(parts, part)
		read += len(part)
	}
	return parts, read, nil
}

// Unacked lists up to limit unacknowledged deliveries of a queue, oldest first.
func (c *Cluster) Unacked(vhost, queue string, limit int) []api.Delivery {
	return c.held(vhost, core.Held{Queue: queue}, limit)
}

// SessionDeliveries lists up to limit unacknowledged deliveries of a session, oldest first.
func (c *Cluster) SessionDeliveries(s api.Session, limit int) []api.Delivery {
	x, there := c.session(s)
	if !there {
		return []api.Delivery{}
	}
	return c.ofSession(s.Vhost, s.ID).held(s.Vhost, core.Held{Session: x.ID}, limit)
}

func (c *Cluster) held(vhost string, of core.Held, limit int) []api.Delivery {
	oldest := best[core.DeliveryInfo]{limit: limit, compare: func(a, b core.DeliveryInfo) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Number, b.Number))
	}}
	c.deliveries(newPace(), vhost, of, oldest.add)
	rows := []api.Delivery{}
	for _, x := range oldest.sorted() {
		rows = append(rows, api.Delivery{
			Number: x.Number, Queue: api.QueueRef{Name: x.Queue, Vhost: vhost}, Since: x.Since, Size: x.Size, Redelivered: x.Redelivered,
			DeliveryTag: x.Tag, ConsumerTag: x.Consumer, User: x.User, Owner: x.Owner, Session: orNull(x.Session),
			ChannelDetails: channelRef(x.Connection, x.Channel, x.Node, x.User),
		})
	}
	return rows
}
