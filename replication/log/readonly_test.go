package log

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.etcd.io/raft/v3/raftpb"
)

const lastEntryBytes = 200

// leaveUnprovenEntry writes a log whose only entry no later write proves synced, and changes the bytes from its data on.
func leaveUnprovenEntry(t *testing.T, change func(rest []byte) []byte) (dir string) {
	dir = t.TempDir()
	l, err := Open(Options{Dir: dir, SegmentBytes: 64 << 10, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	data := bytes.Repeat([]byte("data"), lastEntryBytes/4)
	l.Group(1).Append(Write{Entries: []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1)), Data: data}}}, func() {})
	closed := l.Close()
	file, err := os.ReadFile(l.Path(1))
	if err := errors.Join(closed, err); err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(file, data)
	clear(file[at+payloadBytes(len(data)):])
	if err := os.WriteFile(l.Path(1), append(file[:at], change(file[at:])...), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAReadOnlyLogJudgesItsEndWithoutWriting(t *testing.T) {
	flipAt := func(at int) func([]byte) []byte {
		return func(b []byte) []byte {
			b[at] ^= 1
			return b
		}
	}
	fs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
			t.Errorf("the log writes to %s", op.Path)
		}
		return nil
	}))
	for name, c := range map[string]struct {
		change                    func([]byte) []byte
		corrects, lost, mayBeTorn bool
	}{
		"intact":      {change: bytes.Clone},
		"truncated":   {change: func(b []byte) []byte { return b[:50] }, corrects: true, lost: true},
		"flipped":     {change: flipAt(50), lost: true},
		"last byte":   {change: flipAt(lastEntryBytes - 1), lost: true, mayBeTorn: true},
		"correctable": {change: flipAt(50), corrects: true},
	} {
		var loss Loss
		tolerance := &Tolerance{CorrectsBits: c.corrects, Accept: func(found Loss) error {
			loss = found
			return nil
		}}
		l, err := Open(Options{Dir: leaveUnprovenEntry(t, c.change), FS: fs, ReadOnly: true, Tolerance: tolerance})
		if err != nil {
			t.Fatal(name, err)
		}
		last, _ := l.Group(1).LastIndex()
		if err := l.Close(); err != nil || (last == 0) != c.lost || loss.End != c.lost || loss.Uncertain != c.mayBeTorn {
			t.Errorf("%s: the log ends at %d, with the loss %+v (error: %v)", name, last, loss, err)
		}
	}
}
