package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// relaxedArguments are all that RabbitMQ's relaxed checks compare. They also ignore the flags of a declare.
var relaxedArguments = []string{settings.ArgumentDeadExchange, "x-dead-letter-routing-key", "x-expires", "x-max-length",
	"x-max-length-bytes", "x-single-active-consumer", "x-message-ttl"}

// ClientRules returns the group's switches for applications.
func (m *View) ClientRules() entry.ClientRules { return m.header.Clients }

func (m *Machine) applyClientRules(x *entry.ClientRules) {
	if m.has(feature.ClientRules) {
		m.header.Clients = *x
		m.touch(&m.header)
	}
}

// defaultPrefetch returns the prefetch with which a session's channels open. The other protocols have their own windows.
func (s *session) defaultPrefetch() uint32 {
	if p := s.protocol(); p != entry.ProtocolAMQP091 && p != entry.ProtocolSTOMP {
		return 0
	}
	return s.vhost.header.Clients.Prefetch
}

// relaxesChecks reports whether a declare is compared with the queue only by relaxedArguments.
func (q *queue) relaxesChecks(x *entry.QueueDeclare) bool {
	if !q.vhost.header.Clients.RelaxedChecks || !q.set.Quorum || q.Owner != 0 {
		return false
	}
	kind, _ := settings.Argument(message.TableOf(x.Arguments), settings.ArgumentQueueType)
	return kind == settings.Classic.String()
}
