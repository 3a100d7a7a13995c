package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// applyRetainedDelete deletes one retained message, whether or not its topic is read yet. Copies that
// are in subscribers' queues already stay.
func (m *Machine) applyRetainedDelete(cmd *entry.RetainedDelete) {
	h := m.channelOf(&cmd.Ref)
	if h == nil || !m.has(feature.RetainedDeletion) {
		return
	}
	deleted := 0
	for _, name := range [...]string{nameByTopic(cmd.Exchange, cmd.Topic), nameByKey(cmd.Exchange, topic.RoutingKey(cmd.Topic))} {
		m.steps += stepsSeek
		if x := h.session.vhost.retained.find(name); x != nil && x.Version == cmd.Version && fitsInName(cmd.Exchange) {
			m.observeUnretained(x, IncidentDeleted, "no longer retained, because user '"+h.session.User+"' deleted it")
			m.dropStored(x)
			deleted++
		}
	}
	m.replyRepaired(h, cmd.Kind(), "", deleted, 0)
}
