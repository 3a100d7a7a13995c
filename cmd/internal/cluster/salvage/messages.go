package salvage

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	pageItems = 1000
	// settleTicks bounds the Ticks in which the state machine may finish the work of one command.
	settleTicks = 10_000
)

// loss is a message without a body, and the command that removes it.
type loss struct {
	Message
	removal entry.Addressed
}

// removeLost removes and lists the messages whose contents are unreadable.
func (g *replica) removeLost(ctx context.Context) error {
	var vhosts []core.VhostInfo
	g.state.View(func(m *core.View) { vhosts = m.Vhosts() })
	for _, v := range vhosts {
		if err := g.removeLostOf(ctx, v.Name); err != nil {
			return err
		}
	}
	slices.Sort(g.intact)
	return ctx.Err()
}

func (g *replica) removeLostOf(ctx context.Context, vhost string) error {
	if losses, err := g.findLost(ctx, vhost); losses == nil || err != nil {
		return err
	}
	session, err := g.attach(vhost)
	if err != nil {
		return err
	}
	losses, err := g.findLost(ctx, vhost) // unacknowledged messages are ready now
	if err != nil {
		return err
	}
	for _, l := range losses {
		if session.Session != 0 {
			if l.Removed, err = g.remove(session, l.removal); err != nil {
				return err
			}
		}
		g.Messages = append(g.Messages, l.Message)
	}
	return nil
}

// attach ends the connections that the group still knows, and opens a session. It returns zero if the
// group takes no commands, as at a standby.
func (g *replica) attach(vhost string) (session entry.Ref, err error) {
	if standby, _, _ := g.state.Standing(); standby {
		return session, nil
	}
	var nodes []core.NodeInfo
	g.state.View(func(m *core.View) { nodes = m.Nodes() })
	for _, n := range nodes {
		if err == nil {
			err = g.submit(0, &entry.NodeDown{Node: n.Node, Incarnation: n.Incarnation})
		}
	}
	index, _ := g.state.Applied()
	self := g.self
	if err == nil {
		err = g.submit(0, &entry.NodeUp{Node: self, Nonce: index})
	}
	for i := 0; i < settleTicks && err == nil && g.state.NextDeadline() != 0 && g.state.NextDeadline() <= g.state.Stamp(); i++ {
		err = g.submit(0, &entry.Tick{})
	}
	if err == nil {
		err = g.submit(self, &entry.Attach{Vhost: vhost, Connection: "understudy recover"})
	}
	for _, e := range g.effects {
		if e.Kind == core.EffectAttached {
			session = entry.Ref{Session: e.Attached().Session, Epoch: e.Attached().Epoch, Channel: 1}
		}
	}
	return session, err
}

// remove carries out a command on a channel of its own, because a refusal would close that.
func (g *replica) remove(session entry.Ref, removal entry.Addressed) (removed bool, err error) {
	self := g.self
	removal.Address(session.Session, session.Epoch)
	err = g.submit(self, &entry.ChannelOpen{Ref: session})
	if err == nil {
		err = g.submit(self, removal)
	}
	removed = slices.ContainsFunc(g.effects, func(e core.Effect) bool { return e.Kind == core.EffectReply && e.Messages == 1 })
	if err != nil {
		return removed, err
	}
	return removed, g.submit(self, &entry.ChannelClose{Ref: session})
}

// search finds the messages of a vhost whose contents are unreadable.
type search struct {
	*replica
	ctx    context.Context
	m      *core.View
	vhost  string
	seen   map[Message]bool
	losses []loss
}

func (g *replica) findLost(ctx context.Context, vhost string) ([]loss, error) {
	s := search{replica: g, ctx: ctx, vhost: vhost, seen: map[Message]bool{}}
	g.state.View(func(m *core.View) { s.m = m }) // only this goroutine changes the state
	var queues, exchanges core.Place
	for !queues.Ended() {
		for _, name := range s.m.QueueNames(vhost, &queues, pageItems) {
			s.holdings(core.HoldingSearch{Vhost: vhost, Queue: name})
		}
	}
	s.holdings(core.HoldingSearch{Vhost: vhost, Delayed: true})
	for !exchanges.Ended() {
		for _, x := range s.m.Exchanges(vhost, &exchanges, pageItems) {
			s.retained(x.Name)
		}
	}
	return s.losses, g.Disk.failure()
}

func (s *search) holdings(q core.HoldingSearch) {
	for ok := true; ok && !q.From.Ended && s.ctx.Err() == nil; {
		var list []core.Holding
		list, q.From, ok = s.m.Holdings(q, pageItems)
		for _, x := range list {
			var removal entry.Addressed = &entry.Remove{Ref: entry.Ref{Channel: 1}, Queue: x.Queue, Number: x.Number}
			if x.Delay != 0 {
				removal = &entry.DelayEnd{Ref: entry.Ref{Channel: 1}, Delay: x.Delay, Queue: x.Queue, Exchange: x.Exchange, Key: x.Key}
			}
			held := Message{Vhost: s.vhost, Queue: x.Queue, Exchange: x.Exchange, Number: x.Number}
			s.examine(loss{held, removal}, x.Loc, x.Size, x.Parts)
		}
	}
}

func (s *search) retained(exchange string) {
	for q := (core.RetainedSearch{Vhost: s.vhost, Exchange: exchange}); s.ctx.Err() == nil; {
		portion, _ := s.m.Retained(q, pageItems)
		for _, x := range portion.Messages {
			removal := &entry.RetainedDelete{Ref: entry.Ref{Channel: 1}, Exchange: exchange, Topic: x.Topic, Version: x.Version}
			s.examine(loss{Message{Vhost: s.vhost, Exchange: exchange, Topic: x.Topic}, removal}, x.Loc, x.Size, x.Parts)
		}
		if q.From = portion.Next; q.From == "" {
			return
		}
	}
}

// examine adds a message to the losses if its record or a part of its body is unreadable.
func (s *search) examine(l loss, loc message.Loc, size uint32, parts []message.Part) {
	lost := func(p message.Part) bool {
		b, err := s.state.Content(p.Loc, p.Size)
		if err == nil {
			s.intact = append(s.intact, p.Loc)
		}
		return err != nil || isPlaceholder(b)
	}
	if !s.seen[l.Message] && (lost(message.Part{Loc: loc, Size: size}) || slices.ContainsFunc(parts, lost)) {
		s.seen[l.Message] = true
		s.losses = append(s.losses, l)
	}
}
