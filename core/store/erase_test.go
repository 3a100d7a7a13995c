package store

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func filesWith(t *testing.T, fs vfs.FS, dir, text string) (names []string) {
	for _, name := range listInOrder(fs, dir) {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if err != nil {
			continue // Pebble has just deleted it
		}
		content, err := io.ReadAll(f)
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(content, []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

func TestEraseRemovesAContentThatWasCompactedUnderASnapshot(t *testing.T) {
	const body = "Zq8#kW1!xV5@"
	b := newStreams(t, vfs.NewMem())
	b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "one", nil, body)})
	b.evacuate(b.log.last + 1)
	snapshot, err := b.g.Snapshot()
	b.must(err)
	b.do(&entry.QueuePurge{Ref: channelOne, Name: "one"})
	b.checkpoint()
	b.must(b.db.compact(t.Context(), allKeys))

	soon, cancel := context.WithTimeout(t.Context(), 3*erasePoll+time.Millisecond)
	defer cancel()
	if b.db.Erase(soon) == nil || filesWith(t, b.fs, b.dir, body) == nil {
		t.Fatal("Erase has not waited for the snapshot")
	}
	b.must(snapshot.Close())
	b.must(b.db.Erase(t.Context()))
	if names := filesWith(t, b.fs, b.dir, body); names != nil {
		t.Errorf("%v still have the content", names)
	}
	b.restart()
}
