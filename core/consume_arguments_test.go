package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func TestStreamArgumentsWithoutEffectAreRefusedFromLevel3On(t *testing.T) {
	for _, x := range []struct {
		queueType, key string
		value          any
		refused        bool
	}{
		{"classic", "x-stream-offset", "first", true},
		{"quorum", "x-stream-filter", "a", true},
		{"stream", "x-stream-offset", "first", false},
		{"stream", "x-stream-filter", []any{"a", "b"}, false},
		{"stream", "x-stream-filter", []any{"a", int32(1)}, true},
		{"stream", "x-stream-filter", int32(1), true},
		{"stream", "x-stream-match-unfiltered", true, false},
		{"stream", "x-stream-match-unfiltered", "true", true},
		{"stream", "x-stream-other", true, true},
	} {
		for _, level := range []uint8{levelStreams, levelGuards} {
			d := coretest.NewReleased(t)
			d.Control(&entry.LevelRaise{Level: level}, &entry.NodeUp{Node: 1, Nonce: 1}, &entry.VhostCreate{ID: "v", Name: "/"})
			effects := d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.Qos{Ref: ref, Prefetch: 1},
				&entry.QueueDeclare{
					Ref:       ref,
					Name:      "q",
					Durable:   true,
					Arguments: message.AppendTable(nil, message.Table{{Key: "x-queue-type", Value: x.queueType}}),
				},
				&entry.Consume{
					Ref:       ref,
					Queue:     "q",
					Tag:       "t",
					Arguments: message.AppendTable(nil, message.Table{{Key: x.key, Value: x.value}}),
				})
			refused := slices.ContainsFunc(effects, func(e core.Effect) bool { return e.Kind == core.EffectRefused })
			if refused != (x.refused && level == levelGuards) {
				t.Errorf("%+v at level %d: refused is %v", x, level, refused)
			}
		}
	}
}
