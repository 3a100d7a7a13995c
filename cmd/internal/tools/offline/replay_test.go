package offline

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/replication/log"
)

// A deposed leader's overwritten entries stay in the log files. They were never committed, so
// EachEntry must skip them.
func TestOverwrittenEntriesAreSkipped(t *testing.T) {
	data := t.TempDir()
	l, err := log.Open(log.Options{Dir: filepath.Join(data, datadir.LogDir), Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	write := func(group, term, from, to uint64) {
		w := log.Write{Sync: true}
		for i := from; i <= to; i++ {
			w.Entries = append(w.Entries, &raftpb.Entry{Term: new(term), Index: new(i), Data: []byte{1}})
		}
		done := make(chan struct{})
		l.Group(group).Append(w, func() { close(done) })
		<-done
	}
	write(1, 1, 1, 6)
	write(2, 1, 1, 3)
	write(1, 2, 4, 5)
	write(3, 1, 1, 9) // group 3 is not passed to EachEntry
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	var got []string
	err = EachEntry(vfs.Default, data, map[uint64]uint64{1: 2, 2: 2}, nil, func(r *log.Record) error {
		got = append(got, fmt.Sprintf("%d/%d term %d", r.Group, r.Index, r.Term))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"1/3 term 1", "2/3 term 1", "1/4 term 2", "1/5 term 2"}; !slices.Equal(got, want) {
		t.Errorf("the tail has %q, want %q", got, want)
	}
}
