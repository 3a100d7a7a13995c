package core

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func TestOnlyADeliveryThatLeavesNoTraceMayPrecedeItsSync(t *testing.T) {
	record := func(mode uint8) []byte {
		properties := message.AppendProperties(nil, &message.Properties{Set: message.PropDeliveryMode, DeliveryMode: mode})
		return message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, Properties: properties})
	}
	transient, persistent := record(1), record(2)
	anonymous, named, device := &session{}, &session{}, &session{subscriber: &subscriber{}}
	named.Key, device.Key = "k", "k"
	for name, c := range map[string]struct {
		to             *session
		record         []byte
		noAck, noTrace bool
	}{
		"an anonymous session":          {anonymous, persistent, false, true},
		"a message of an earlier entry": {anonymous, nil, true, false},
		"a named session":               {named, transient, true, false},
		"a subscription of QoS 0":       {device, persistent, true, true},
		"a message of QoS 0":            {device, transient, false, true},
		"a persistent message":          {device, persistent, false, false},
		"an unreadable message":         {device, []byte{0xff}, false, false},
	} {
		if c.to.leavesNoTrace(&Effect{Content: Content{Record: c.record}, NoAck: c.noAck}) != c.noTrace {
			t.Errorf("%s: the opposite holds", name)
		}
	}
}

func TestOnlyASyncedSyncPointReleasesEffects(t *testing.T) {
	for _, c := range []struct{ relaxed, old, fenced, otherNode, answers, overdrawn bool }{
		{answers: true},
		{otherNode: true},
		{fenced: true, answers: true, overdrawn: true},
		{relaxed: true, overdrawn: true},
		{old: true, overdrawn: true},
	} {
		m := New(1)
		m.fx = &Effects{}
		if !c.old {
			m.header.Level = entry.Level
		}
		if c.otherNode {
			m.fx.Node = 2
		}
		m.batch.Node = 1
		m.header.Overdrawn = true
		m.relaxed, m.fence.Fenced = c.relaxed, c.fenced
		m.applySyncPoint()
		if (len(m.fx.List) > 0) != c.answers || (&session{vhost: &vhost{header: &m.header}}).mustBeSynced(EffectDelivered) != c.overdrawn {
			t.Errorf("%+v: the effects are %+v, and deliveries wait: %v", c, m.fx.List, m.header.Overdrawn)
		}
	}
}
