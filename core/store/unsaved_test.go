package store

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestAReplicaThatCatchesUpSavesItsChangesWithinARound(t *testing.T) {
	const entries, messages = 60, 500
	b := newBroker(t, vfs.NewMem())
	b.db.o.MemTableBytes = batchBytes
	b.setUp()
	commands := bytes.Repeat(encode(&entry.Publish{Ref: channelOne, Record: coretest.Record("amq.fanout", "key", nil, "x")}), messages)
	for range entries {
		b.stamp += 1000
		_, _, seq := b.g.Incarnation(1)
		data := coretest.Entry(b.stamp, entry.Batch{Node: 1, Incarnation: 1, Seq: seq + 1, Commands: commands})
		b.must(b.g.Apply(b.log.append(data), 1, data))
		if changed := b.g.m.Changed(); changed > 2*messagesSlice {
			t.Fatalf("%d changed objects are in memory", changed)
		}
	}
	if b.g.job == nil {
		t.Fatal("no checkpoint has begun")
	}
	b.g.awaitJob()
	b.checkpoint()
	want := b.g.Fingerprint()
	b.close()
	b.open()
	if b.g.Fingerprint() != want {
		t.Error("the stored state differs")
	}
}
