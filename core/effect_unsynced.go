package core

import (
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A relaxed entry can be lost after it was applied. Effects that a client must not see in that case
// are marked Unsynced. The client's node holds them, and submits an entry.SyncPoint.

// EffectSynced answers an entry.SyncPoint of node Node: all earlier entries are synced on a majority.
const EffectSynced EffectKind = 130

func (m *Machine) applySyncPoint() {
	if m.relaxed || !m.has(feature.SyncPoints) {
		return
	}
	if m.header.Overdrawn && !m.fence.Fenced {
		m.header.Overdrawn = false
		m.touch(&m.header)
	}
	if m.fx.collects(m.batch.Node) {
		m.fx.List = append(m.fx.List, Effect{Kind: EffectSynced, Node: m.batch.Node})
	}
}

// mustBeSynced reports whether an effect of a relaxed entry has to wait for a sync.
func (s *session) mustBeSynced(kind EffectKind) bool {
	switch kind {
	case EffectDelivered, EffectGot:
		return s.named() || s.vhost.header.Overdrawn
	case EffectBacklog, EffectPublished, EffectDetached:
		return false
	}
	return s.named()
}

// leavesNoTrace reports whether the loss of a delivery's entry would change nothing for its client.
// The message must be lost with the entry, and the client must keep no state for the delivery.
func (s *session) leavesNoTrace(e *Effect) bool {
	switch {
	case e.Record == nil:
		return false
	case !s.named():
		return true
	}
	return s.subscriber != nil && (e.NoAck || hasQoS0(e.Record))
}

// hasQoS0 reports whether every MQTT client gets a message at QoS 0.
func hasQoS0(record []byte) bool {
	const persistent = 2
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return false
	}
	x, err := message.ParseHandling(r.Properties)
	return err == nil && x.DeliveryMode != persistent && QoSOf(&r) == 0
}
