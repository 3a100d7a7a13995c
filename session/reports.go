package session

import (
	"context"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session/auth"
)

// Reports connects sessions to the node's event exchange, log exchange and firehose. Its methods
// are called from any goroutine.
type Reports interface {
	// Missing returns why a vhost has no core.ExchangeEvent or core.ExchangeLog, or "" if it has.
	Missing(vhost, exchange string) string
	// Forbidden returns why a user may not bind to an exchange of reports despite read access, or "".
	Forbidden(user, vhost, exchange string) string
	// StreamRead receives deliveries from a stream, which the state machine does not see. tap says
	// to whom they go. The records are valid during the call.
	StreamRead(group uint64, tap core.Tap, messages []message.Numbered)
	// NeedsTag reports whether the readers of an exchange of reports need the monitoring tag.
	NeedsTag(vhost string, x core.BuiltinExchange) bool
}

// checkReportExchange refuses a command that would create an exchange to which the node does not
// publish, or would show reports to a user without the tag for them.
func (s *Session) checkReportExchange(cmd entry.Addressed) *Error {
	var name string
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		name = x.Name
	case *entry.QueueBind:
		name = x.Source
	case *entry.Subscribe:
		name = x.Exchange
	case *entry.ExchangeBind:
		name = x.Source
	}
	if s.reports == nil || core.Builtin(name).Reports == 0 {
		return nil
	}
	if core.Builtin(name).OnDemand {
		if why := s.reports.Missing(s.vhost, name); why != "" {
			return &Error{Code: core.CodeNotFound, Text: "no exchange '" + name + "' in vhost '" + s.vhost + "': " + why}
		}
	}
	if _, declares := cmd.(*entry.ExchangeDeclare); declares || s.access == nil {
		return nil
	}
	local := s.user
	if s.external != nil {
		if monitors(s.access) {
			return nil
		}
		local = "" // an external user does not get the tags of a local user with the same name
	}
	why := s.reports.Forbidden(local, s.vhost, name)
	if s.access.Remote() != nil {
		why = "a user of the HTTP authentication service needs the monitoring tag for it"
	}
	if why != "" {
		return &Error{
			Code: core.CodeAccessRefused,
			Text: "read access to exchange '" + name + "' in vhost '" + s.vhost + "' refused for user '" + s.user + "': " + why,
		}
	}
	return nil
}

var builtinExchanges = core.BuiltinExchanges()

func monitors(a *auth.Access) bool { return a.Tagged("monitoring") || a.Tagged("administrator") }

// Barred returns the reports of a vhost that a user may not read. It belongs to a's goroutine.
func Barred(reports Reports, a *auth.Access, vhost string) core.ReportSet {
	return barred(reports, a, vhost, a.ReadsExchange)
}

func barred(reports Reports, a *auth.Access, vhost string, reads func(exchange string) bool) (set core.ReportSet) {
	// An authentication service gets no request about reports for the users without the tag.
	remote := a.Remote() != nil
	for _, x := range builtinExchanges {
		if x.Reports != 0 && ((!monitors(a) && (remote || reports.NeedsTag(vhost, x))) || !reads(x.Name)) {
			set |= x.Reports
		}
	}
	return set
}

// barBefore encodes an entry.Bar, which lists the reports that the user may not read, before a
// command that depends on that list. A revoked permission thus applies at once, and a new one from
// the next opened channel.
func (s *Session) barBefore(cmd entry.Addressed) {
	opens := false
	switch cmd.(type) {
	case *entry.ChannelOpen, *entry.SubscriberOpen:
		opens = true
	case *entry.QueueDeclare, *entry.QueueBind, *entry.ExchangeBind, *entry.Consume,
		*entry.Get, *entry.Browse, *entry.Move, *entry.Remove, *entry.DelayEnd, *entry.Subscribe, *entry.Reinstate:
	default:
		return
	}
	if s.reports == nil {
		return
	}
	if set := Barred(s.reports, s.access, s.vhost); set != 0 || opens {
		s.add(&entry.Bar{Reports: uint8(set)})
	}
}

type barKey struct{}

// withBar returns the context for a change of a fragmented vhost. Such a change runs outside the
// session, so its request must name the reports that the user may not read.
func (s *Session) withBar(ctx context.Context) context.Context {
	if s.reports == nil || s.access == nil {
		return ctx
	}
	return context.WithValue(ctx, barKey{}, Barred(s.reports, s.access, s.vhost))
}

// appendBar appends the entry.Bar of a context from withBar to an encoded change.
func appendBar(ctx context.Context, change []byte) []byte {
	if set, _ := ctx.Value(barKey{}).(core.ReportSet); set != 0 {
		return entry.Append(change, &entry.Bar{Reports: uint8(set)})
	}
	return change
}

// EvictListeners closes the channels of those report consumers whose users may no longer read the
// reports. It may wait for the group.
func (b *Broker) EvictListeners(group uint64, consumers []core.Listener) {
	g := b.group(group)
	if g == nil {
		return
	}
	checked := map[uint64]core.ReportSet{}
	evicted := map[core.Listener]bool{}
	for _, l := range consumers {
		g.mu.Lock()
		s := g.sessions[l.Session]
		g.mu.Unlock()
		if s == nil || s.access == nil || s.reports == nil || evicted[l] {
			continue
		}
		set, known := checked[l.Session]
		if !known {
			// A pattern treats queues and exchanges alike.
			set = barred(s.reports, s.access, s.vhost, func(exchange string) bool { return s.access.StillReads(exchange) == "" })
			checked[l.Session] = set
		}
		if set&l.Holds == 0 {
			continue
		}
		evicted[l] = true
		if g.submitter.Submit(entry.Append(nil, &entry.Bar{Ref: s.ref(l.Channel), Reports: uint8(set), Evict: true}), 1) != nil {
			return // the node has lost the group, and its sessions with it
		}
	}
}

// tapped is a reader whose messages are reported to the firehose.
type tapped struct {
	Reader
	session *Session
	channel uint16
	queue   string
}

func (t tapped) Next(limit int) ([]message.Numbered, error) {
	list, err := t.Reader.Next(limit)
	if s := t.session; len(list) > 0 && s.reports != nil {
		s.reports.StreamRead(s.home.Group, core.Tap{
			Vhost:      s.vhost,
			User:       s.user,
			Connection: s.connection,
			Channel:    t.channel,
			Queue:      t.queue,
		}, list)
	}
	return list, err
}
