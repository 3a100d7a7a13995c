package sidecar

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const (
	// memosBytes limits the state that the sidecar keeps for a node.
	memosBytes = 16 << 20
	// memoOverhead is about the memory of a memo beyond its data.
	memoOverhead = 64
)

// memos is the state that the nodes leave with the sidecar, and that the next one gets back.
type memos struct {
	byKey map[uint64][]byte
	bytes int
}

// keep copies a mark's memos, and reports false if they take too much memory.
func (x *memos) keep(changed []exact.Memo) bool {
	for _, m := range changed {
		old, known := x.byKey[m.Key]
		if known {
			x.bytes -= cap(old) + memoOverhead
			delete(x.byKey, m.Key)
		}
		if len(m.Data) == 0 {
			continue
		}
		if x.byKey == nil {
			x.byKey = map[uint64][]byte{}
		}
		data := append(old[:0], m.Data...)
		x.byKey[m.Key] = data
		x.bytes += cap(data) + memoOverhead
	}
	clear(changed) // they refer to the read buffer
	return x.bytes <= memosBytes
}

// keepOnlyConnection drops the memos of the channels. Without the connection's, a promoted standby would not notice that
// it has lost the queues of a closed connection's publishes.
func (x *memos) keepOnlyConnection() {
	own := x.byKey[0]
	*x = memos{}
	x.keep([]exact.Memo{{Data: own}})
}

func (x *memos) appendTo(frames []byte) []byte {
	for _, key := range slices.Sorted(maps.Keys(x.byKey)) {
		for piece := range slices.Chunk(x.byKey[key], wire.FrameMaxMin/2) {
			frames = exact.Append(frames, &exact.Memo{Key: key, Data: piece})
		}
	}
	return frames
}
