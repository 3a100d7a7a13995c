package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
)

// A will is published when its connection has ended without cancelling it. The will belongs to the
// vhost and not to the session, so that a timer can publish it after the session has ended.

// WillSession is the Session of a traced will's EffectPublished. No session has this id.
const WillSession = attachLine - 1

type willRow struct {
	Delay  uint32 // seconds from the end of the connection
	Retain bool
	Trace  []byte
	Record []byte // a copy for routing, because the state machine cannot read the log

	// These fields describe the publisher, as in sessionRow.
	User, Connection string
	Barred           ReportSet
	Protocol         entry.Protocol
}

func (w *willRow) code(c *codec.Coder) {
	c.U32(&w.Delay)
	c.Bool(&w.Retain)
	c.Bytes(&w.Trace)
	c.Bytes(&w.Record)
	c.Text(&w.User)
	c.Text(&w.Connection)
	c.U8((*uint8)(&w.Barred))
	c.U8((*uint8)(&w.Protocol))
}

// will returns the will of the last connection with the session's key, or nil.
func (s *session) will() *storedMessage {
	if s.subscriber == nil {
		return nil
	}
	return s.vhost.wills.find(s.Key)
}

// startWill starts the delay of a session's will, unless it is running.
func (s *session) startWill(cx *context) {
	if w := s.will(); w != nil && w.Due == 0 {
		s.restartWill(cx)
	}
}

// restartWill starts the delay of a session's will anew.
func (s *session) restartWill(cx *context) {
	if w := s.will(); w != nil {
		w.Due = max(cx.header.Stamp+int64(w.Will.Delay)*1000, 1)
		cx.touch(w)
	}
}

// pauseWill stops the delay of a session's will until restartWill.
func (s *session) pauseWill(cx *context) {
	if w := s.will(); w != nil {
		w.Due = 0
		cx.touch(w)
	}
}

// refusesWill fails a session whose user has no room for its will, and reports whether it did. The
// attach has passed the same check, but other connections may have taken the room since then.
func (m *Machine) refusesWill(h *channel, x *entry.SubscriberOpen) bool {
	s := h.session
	text := m.checkWillQuota(s.vhost, &willRequest{s.User, s.Owner, s.Key, int64(len(x.Will)), s.State != StateNew})
	if text == "" {
		return false
	}
	if s.State == StateNew { // the client never learns of the session, so it ends with the connection
		s.Expiry = 0
	}
	m.refuse(h, x.Kind(), CodeResourceError, text)
	return true
}

// replaceWill stores a new connection's will. If the previous will is due, it is published first:
// its timer could otherwise overwrite a retained message of the new connection.
func (m *Machine) replaceWill(s *session, x *entry.SubscriberOpen, loc message.Loc) {
	if old := s.will(); old != nil {
		if old.Will.Delay == 0 || old.isDue(m.header.Stamp) {
			m.publishWill(old)
		}
		old.drop(&m.context)
	}
	if len(x.Will) == 0 {
		return
	}
	m.steps += len(x.Will) / rowBytes
	will := &willRow{
		Delay: x.WillDelay, Retain: x.WillRetain, Trace: clone(x.WillTrace), Record: clone(x.Will),
		User: s.User, Connection: s.Connection, Barred: s.Barred, Protocol: s.Protocol,
	}
	row := storedMessageRow{Name: s.Key, Loc: loc, Size: uint32(len(x.Will)), Will: will, Principal: m.account(s.User, s.Owner)}
	s.vhost.store(&m.context, row, nil)
}

// publishWill publishes a will through a stand-in for its session. The leader reports the publish,
// because the client's node may be gone.
func (m *Machine) publishWill(x *storedMessage) {
	w := x.Will
	s := &session{vhost: x.vhost, sessionRow: sessionRow{
		ID: WillSession, Node: m.header.Leader, Key: x.Name, User: w.User, Connection: w.Connection, Barred: w.Barred, Protocol: w.Protocol,
	}}
	_, s.Owner = splitPrincipal(x.Principal)
	m.standIn = standIn{channel: &channel{session: s}}
	p := m.publish
	p.cmd = entry.Publish{Record: w.Record, Trace: w.Trace, Retain: w.Retain}
	p.loc = x.Loc
	m.publishAndRetain(m.standIn.channel, p)
	m.standIn = standIn{}
}
