package coretest

import (
	"maps"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// checkRowContents checks that exact rows have each of the state's references once, because the store
// deletes a content by that count. twin is a spare machine with the state of the last checkpoint.
func (d *Driver) checkRowContents(twin *core.Machine) {
	d.t.Helper()
	var difference uint64
	hash := func(loc message.Loc, size uint32) uint64 { return uint64(loc)*uint64(loc) + uint64(size) }
	count := func(key, value []byte) {
		if err := core.RowContents(key, value, func(loc message.Loc, size uint32) { difference += hash(loc, size) }); err != nil {
			d.t.Fatal(err)
		}
	}
	unchanged := maps.Clone(d.rows)
	twin.Exact()
	twin.Checkpoint(func(key, value []byte) {
		delete(unchanged, string(key))
		count(key, value)
	}, func(key []byte) { delete(unchanged, string(key)) })
	for key, value := range unchanged {
		count([]byte(key), value)
	}
	d.Machine.Contents(0, 1<<40, func(loc message.Loc, size uint32) { difference -= hash(loc, size) })
	if difference != 0 {
		d.t.Fatalf("entry %d: the rows and the state refer to different contents", d.Index)
	}
}
