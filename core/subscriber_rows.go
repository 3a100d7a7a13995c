package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
)

// This file loads the rows of subscriber sessions, and moves them with their vhost.

// subscriberOwning returns the subscriber session that a row belongs to, or nil.
func (m *Machine) subscriberOwning(c *codec.Coder, id uint64) *session {
	s := m.ownerOf(c, id)
	if s == nil || s.subscriber == nil {
		c.Fail("the row's session is not a subscriber session")
		return nil
	}
	return s
}

func (m *Machine) loadSubscription(c *codec.Coder) {
	x := &subscription{meta: meta{stored: true}}
	x.code(c)
	if s := m.subscriberOwning(c, x.Session); s != nil {
		s.indexSubscription(x, 1)
	}
}

func (m *Machine) loadHandshakes(c *codec.Coder) {
	k := &handshakes{meta: meta{stored: true}}
	k.code(c)
	if s := m.subscriberOwning(c, k.Session); s != nil {
		s.subscriber.handshakes = k
	}
}

func (m *Machine) loadStored(c *codec.Coder) {
	var row storedMessageRow
	row.code(c)
	if v := m.vhostOf(c, row.Vhost); v != nil {
		v.indexStored(row).stored = true
	}
}

func (e *exporter) subscriptions() bool {
	return e.eachSession(func(s *session) bool {
		return s.subscriber == nil || byIndex(e, s.subscriber.subscriptions, &e.at.Item, func(x *subscription) { e.owned(s, x) })
	})
}

func (in *importer) subscription() {
	x := &subscription{}
	if s := in.owned(x); in.need(s != nil && s.subscriber != nil) {
		x.Session = s.ID
		s.indexSubscription(x, 1)
		in.m.touch(x)
	}
}

func (e *exporter) handshakes() bool {
	return e.eachSession(func(s *session) bool {
		if s.subscriber != nil && s.subscriber.handshakes != nil {
			e.owned(s, s.subscriber.handshakes)
		}
		return true
	})
}

func (in *importer) handshakes() {
	k := &handshakes{}
	if s := in.owned(k); in.need(s != nil && s.subscriber != nil) {
		k.Session = s.ID
		s.subscriber.handshakes = k
		in.m.touch(k)
	}
}

func (e *exporter) retained() bool { return e.stored(&e.v.retained) }

func (e *exporter) wills() bool { return e.stored(&e.v.wills) }

func (e *exporter) stored(l *storedMessages) bool {
	return byID(e, l.list, func(x *storedMessage) uint64 { return x.ID }, func(x *storedMessage) bool {
		e.object(x)
		x.visit(func(loc message.Loc, size uint32) {
			e.Contents = append(e.Contents, message.Part{Loc: loc, Size: size})
		})
		return true
	})
}

func (in *importer) stored() {
	var row storedMessageRow
	if !in.row(&row) || !in.locate(row.Parts) {
		return
	}
	if loc, ok := in.v.staged(row.Loc); in.need(ok) {
		row.Vhost = in.v.Vhost
		row.Loc = loc
		in.m.holdContent(&row)
		in.m.touch(in.v.indexStored(row))
	}
}
