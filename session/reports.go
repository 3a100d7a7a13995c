package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Reports connects sessions to the node's event exchange, log exchange and firehose. Its methods
// are called from any goroutine.
type Reports interface {
	// Missing returns why a vhost has no core.ExchangeEvent or core.ExchangeLog, or "" if it has.
	Missing(vhost, exchange string) string
	// Forbidden returns why a user may not bind to that exchange despite read access, or "".
	Forbidden(user, vhost, exchange string) string
	// StreamRead receives deliveries from a stream, which the state machine does not see. tap says
	// to whom they go. The records are valid during the call.
	StreamRead(group uint64, tap core.Tap, messages []message.Numbered)
}

// checkReportExchange refuses a command that would create an exchange to which the node does not
// publish, or would show a user the events of other vhosts.
func (s *Session) checkReportExchange(cmd entry.Addressed) *Error {
	var name string
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		name = x.Name
	case *entry.QueueBind:
		name = x.Source
	case *entry.ExchangeBind:
		name = x.Source
	}
	if s.reports == nil || name != core.ExchangeEvent && name != core.ExchangeLog {
		return nil
	}
	if why := s.reports.Missing(s.vhost, name); why != "" {
		return &Error{Code: core.CodeNotFound, Text: "no exchange '" + name + "' in vhost '" + s.vhost + "': " + why}
	}
	if _, declares := cmd.(*entry.ExchangeDeclare); declares || s.access == nil {
		return nil
	}
	local := s.user
	if s.external != nil {
		if s.access.Tagged("monitoring") || s.access.Tagged("administrator") {
			return nil
		}
		local = "" // the local user of that name lends no tag
	}
	if why := s.reports.Forbidden(local, s.vhost, name); why != "" {
		return &Error{Code: core.CodeAccessRefused, Text: "read access to exchange '" + name + "' in vhost '" + s.vhost + "' refused for user '" + s.user + "': " + why}
	}
	return nil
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
		s.reports.StreamRead(s.home.Group, core.Tap{Vhost: s.vhost, User: s.user, Connection: s.connection, Channel: t.channel, Queue: t.queue}, list)
	}
	return list, err
}
