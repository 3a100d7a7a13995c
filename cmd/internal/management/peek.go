package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/session/auth"
)

// peekBytesMax bounds what one call reads of messages.
const peekBytesMax = 1 << 20

// enter returns a user's permissions for a call that opens no session. Such a call counts toward no
// limit, but a limit of zero connections keeps the user out. Errors: NotFound, Forbidden.
func (c *Cluster) enter(ctx context.Context, user, vhost string) (*auth.Access, error) {
	home, _ := c.o.VhostHome(vhost)
	limits, ok := c.limitsOf(vhost)
	if !ok {
		return nil, noVhost(vhost)
	}
	access, enters := c.accounts.enter(ctx, user, vhost, func(exchange string) bool {
		return c.shown(home.Group, func(m *core.Machine) bool {
			kind, known := m.ExchangeType(vhost, exchange)
			return !known || kind == "topic"
		})
	})
	switch {
	case !enters:
		return nil, api.Forbidden{Err: fmt.Errorf("access to vhost '%s' refused for user '%s'", vhost, user)}
	case limits.Connections == 0 || access.Limits().Connections == 0 || access.Limits().Channels == 0:
		return nil, api.Forbidden{Err: fmt.Errorf("access to vhost '%s' refused for user '%s': the limit of connections or channels is 0", vhost, user)}
	}
	return access, nil
}

// reader is enter for a user who may read a queue, which must not be exclusive to a connection.
func (c *Cluster) reader(ctx context.Context, user, vhost, queue string) (*auth.Access, error) {
	access, err := c.enter(ctx, user, vhost)
	if err != nil {
		return nil, err
	}
	if refusal := access.May(auth.Read, auth.Queue, queue); refusal != "" {
		return nil, api.Forbidden{Err: errors.New(refusal)}
	}
	home, _ := c.o.VhostHome(vhost)
	if c.shown(home.Group, func(m *core.Machine) bool { q, _ := m.Queue(vhost, queue); return q.Exclusive }) {
		return nil, fmt.Errorf("cannot obtain exclusive access to locked queue '%s' in vhost '%s'", queue, vhost)
	}
	return access, nil
}

// PeekMessages shows ready messages of a queue and leaves them as they are. One that a consumer takes meanwhile is left out.
func (c *Cluster) PeekMessages(ctx context.Context, user, vhost, queue string, p api.Peek) (api.Peeked, error) {
	if _, err := c.reader(ctx, user, vhost, queue); err != nil {
		return api.Peeked{}, err
	}
	home, _ := c.o.VhostHome(vhost)
	out, err := c.peekQueue(home.Group, vhost, queue, p)
	if err != nil || len(out.Messages) == 0 || c.o.AwaitStandby == nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	if c.o.AwaitStandby(ctx, home.Group, vhost) != nil {
		return api.Peeked{}, api.Unavailable{Err: fmt.Errorf(
			"vhost '%s' has link-confirm: sync, and the standby did not catch up within %v: see understudy link status", vhost, controlTimeout)}
	}
	return out, nil
}

// peekQueue reads the messages for PeekMessages.
func (c *Cluster) peekQueue(group uint64, vhost, queue string, p api.Peek) (api.Peeked, error) {
	local, ok := c.groups.Local(group)
	if !ok {
		return api.Peeked{}, api.Unavailable{Err: groups.ErrNoReplica}
	}
	var list []core.MessageInfo
	out := api.Peeked{Messages: []api.PeekedMessage{}}
	var about core.QueueInfo
	var stream, offset uint64
	c.groups.View(group, func(m *core.Machine) {
		about, _ = m.Queue(vhost, queue)
		stream, offset = m.StreamPlace(vhost, queue, p.From)
		list, out.Total, ok = m.Messages(vhost, queue, p.From, p.Count)
	})
	switch {
	case !ok:
		return api.Peeked{}, api.NotFound{Err: fmt.Errorf("no queue '%s' in vhost '%s'", queue, vhost)}
	case about.Stream != nil:
		return peekStream(local.State.Read(stream, offset, 0), p, about.Ready)
	}
	for i, bytes := 0, 0; i < len(list) && bytes < peekBytesMax; i++ {
		x := &list[i]
		row, read, err := c.peek(group, x, min(p.Truncate, peekBytesMax-bytes))
		if err != nil {
			continue // it is gone
		}
		bytes += read
		row.Redelivered, row.MessageCount = x.Redelivered, uint32(out.Total-x.Place-1)
		out.Messages = append(out.Messages, api.PeekedMessage{Place: x.Place, Number: x.Number, Message: row})
	}
	return out, nil
}

// peekStream is PeekMessages for a stream with so many messages, whose numbers are their offsets.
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

// peek reads as much of a message as is wanted, and says how much that was.
func (c *Cluster) peek(group uint64, x *core.MessageInfo, truncate int) (row api.Message, read int, err error) {
	record, err := c.groups.Content(group, x.Loc, x.Size)
	if err != nil {
		return row, 0, err
	}
	var parts [][]byte
	for i := 0; i < len(x.Parts) && read < truncate; i++ {
		part, err := c.groups.Content(group, x.Parts[i].Loc, x.Parts[i].Size)
		if err != nil {
			return row, 0, err
		}
		parts = append(parts, part)
		read += len(part)
	}
	row, err = messageRow(record, parts, x.Extra, api.EncodingAuto, &truncate)
	return row, len(record) + read, err
}

// Unacked lists a queue's deliveries that await their settlement, up to so many, the oldest first.
func (c *Cluster) Unacked(vhost, queue string, limit int) []api.Delivery {
	return c.held(vhost, core.Held{Queue: queue}, limit)
}

// SessionDeliveries lists what a session's client has not settled, as Unacked does.
func (c *Cluster) SessionDeliveries(s api.Session, limit int) []api.Delivery {
	of := core.Held{}
	if home, ok := c.o.VhostHome(s.Vhost); ok {
		c.groups.View(home.Group, func(m *core.Machine) {
			x, _ := m.OwnedSession(s.Vhost, s.User, s.Owner, s.ID)
			of.Session = x.ID
		})
	}
	if of.Session == 0 {
		return []api.Delivery{}
	}
	return c.held(s.Vhost, of, limit)
}

func (c *Cluster) held(vhost string, of core.Held, limit int) []api.Delivery {
	oldest := best[core.DeliveryInfo]{limit: limit, compare: func(a, b core.DeliveryInfo) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Number, b.Number))
	}}
	c.deliveries(newPace(), vhost, of, oldest.add)
	rows := []api.Delivery{}
	for _, x := range oldest.sorted() {
		peer := connectionRef(x.Connection)
		rows = append(rows, api.Delivery{
			Number: x.Number, Queue: api.QueueRef{Name: x.Queue, Vhost: vhost}, Since: x.Since, Size: x.Size, Redelivered: x.Redelivered,
			DeliveryTag: x.Tag, ConsumerTag: x.Consumer, User: x.User, Owner: x.Owner, Session: orNull(x.Session),
			ChannelDetails: api.ChannelRef{
				Name: channelName(x.Connection, x.Channel), ConnectionName: x.Connection, Node: api.NodeName(x.Node), Number: x.Channel, User: x.User,
				PeerHost: peer.PeerHost, PeerPort: peer.PeerPort,
			},
		})
	}
	return rows
}
