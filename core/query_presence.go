package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Presence describes the object that a command would create.
type Presence struct {
	// Exists is set if the vhost has the object already, so that the command adds nothing.
	Exists bool
	// Retained is the maximum number of retained messages that a subscription puts into its queue
	// before its client takes any.
	Retained int
}

// Presence looks up the object of an encoded declare, bind, Subscribe or AttachOwned. A session
// exists only if it outlives its connection. The result for any other command is zero.
func (m *View) Presence(vhost, command string) Presence {
	v := m.vhost[vhost]
	cmd, _, err := entry.Next([]byte(command))
	if v == nil || err != nil {
		return Presence{}
	}
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		return Presence{Exists: v.queueByName[x.Name] != nil}
	case *entry.ExchangeDeclare:
		return Presence{Exists: v.exchange[x.Name] != nil}
	case *entry.QueueBind:
		return Presence{Exists: v.hasBinding(&x.Binding, true)}
	case *entry.ExchangeBind:
		return Presence{Exists: v.hasBinding(&x.Binding, false)}
	case *entry.Subscribe:
		return v.presenceOfSubscription(m.session[x.Session], x)
	case *entry.AttachOwned:
		s := v.byKey[sessionKey{principal(x.User, x.Owner), x.Key}]
		return Presence{Exists: s != nil && s.Expiry > 0}
	}
	return Presence{}
}

func (v *vhost) hasBinding(x *entry.Binding, toQueue bool) bool {
	arguments, err := message.ParseTable(x.Arguments)
	row := bindingRow{Vhost: v.Vhost, Source: x.Source, Destination: x.Destination, ToQueue: toQueue, Key: x.Key}
	return err == nil && v.binding[bindingIdentity(&row, arguments)] != nil
}

// presenceOfSubscription treats a shared subscription as existing if any session has it. s may be
// nil.
func (v *vhost) presenceOfSubscription(s *session, x *entry.Subscribe) Presence {
	if x.Shared {
		return Presence{Exists: v.queueByName[x.Queue] != nil}
	}
	retained := 1
	if strings.ContainsAny(x.Key, "*#") {
		retained = retainedPage
	}
	return Presence{
		Exists:   s != nil && s.subscriber != nil && s.subscriber.find(x.Name) != nil,
		Retained: min(retained, v.retained.len()),
	}
}

// HeldByOwner counts a user's attached sessions and their open channels. It
// distinguishes users of the same name by owner, which identifies an external user. An external
// user's sessions count whatever name they logged in with.
func (m *View) HeldByOwner(user, owner string, exceptNode uint64, at *Place, limit int) (sessions, channels int) {
	for _, s := range next(at, m.sessions.list, limit) {
		same := s.Owner == owner && (owner != "" || s.User == user)
		if same && !s.gone && s.attached() && s.Node != exceptNode {
			sessions++
			channels += s.unparkedChannels()
		}
	}
	return sessions, channels
}

func (s *session) unparkedChannels() (n int) {
	for _, h := range s.channels {
		if !h.Parked {
			n++
		}
	}
	return n
}
