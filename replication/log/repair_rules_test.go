package log

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/facts"
)

// failingRead returns a file system on which the nth operation that changes nothing fails, and reports whether it has.
func failingRead(fs vfs.FS, n int32) (_ vfs.FS, failed func() bool) {
	var count atomic.Int32
	reads := []errorfs.OpKind{errorfs.OpOpen, errorfs.OpList, errorfs.OpFileRead, errorfs.OpFileReadAt}
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		return map[bool]error{true: errorfs.ErrInjected}[slices.Contains(reads, op.Kind) && count.Add(1) == n]
	})), func() bool { return count.Load() >= n }
}

// Recovery removes what it takes for lost, so a passing read error must not change its conclusion.
func TestAFailedReadDuringTheRecoveryOfADamagedLogLosesNothingMore(t *testing.T) {
	var writes []Write
	for i := range uint64(3) {
		writes = append(writes, Write{HardState: makeHardState(1, 2, i), Entries: []*raftpb.Entry{testEntry(1, i+1, 1, 64)}})
	}
	whole := killed(t, writes...)[segmentName(1)]
	second := bytes.Index(whole, writes[1].Entries[0].Data)
	for _, at := range []int{16, second, second - recordHeaderBytes} {
		file := bytes.Clone(whole)
		clear(file[at : at+16])
		_, want := recoverAfterFailedRead(t, file, 0)
		for n, reached := int32(1), true; reached; n++ {
			var got string
			if reached, got = recoverAfterFailedRead(t, file, n); got != want {
				t.Fatalf("with damage at %d and a failure of read %d, the log has %s instead of %s", at, n, got, want)
			}
		}
	}
}

func recoverAfterFailedRead(t *testing.T, file []byte, n int32) (reached bool, content string) {
	var loss Loss
	fs, failed := failingRead(diskOf(t, map[string][]byte{segmentName(1): file}), n)
	o := tolerant(t, fs, &loss)
	o.Fatal = func(error) {}
	_ = FreeUnused(fs, o.Dir)
	l, err := Open(o)
	if err != nil {
		l = mustOpen(t, o)
	}
	defer mustClose(t, l)
	reached = failed()
	hard, _, _ := l.Group(1).InitialState()
	content = facts.Result("vote", hard.GetVote(), facts.If(loss.End, "a lost end"), "entries")
	for index := range uint64(4) {
		_, first := l.Group(1).Bytes(index, 0, 1)
		_, again := l.Group(1).Bytes(index, 0, 1)
		content = facts.Result(content, facts.If(first == nil || again == nil, index))
	}
	return reached, content
}

func TestTheCheckMarksOnlyDamagedSegmentsAndARewriteHealsThem(t *testing.T) {
	facts.Table{
		"check":                      "",
		"flip check":                 "damaged",
		"flip stopped-check":         "EOF",
		"flip copy":                  "damaged",
		"unlink check":               "damaged",
		"unlink check rewrite check": "",
		"flip check rewrite check":   "",
		"flip check rewrite=fails":   "refused damaged",
		"flip check rewrite=other":   "refused damaged",
		"flip retire check rewrite":  "refused",
		"flip drop check rewrite":    "refused",
	}.Check(t, func(situation string) (result string) {
		o := tolerant(t, vfs.NewMem(), new(Loss))
		l, e := mustOpen(t, o), testEntry(1, 1, 1, 64)
		appendSync(t, l.Group(1), Write{Entries: []*raftpb.Entry{e}})
		l = reopen(t, l)
		defer mustClose(t, l)
		s := l.Segments()[0]
		for word, v := range facts.Words(situation) {
			result = facts.Result(result, treatSegment(t, l, s, e, word, v))
		}
		return facts.Result(result, facts.If(l.Damaged() != nil, "damaged"))
	})
}

func treatSegment(t *testing.T, l *Log, s SegmentInfo, e *raftpb.Entry, word string, v facts.Value) (err error) {
	switch path := l.Path(s.ID); word {
	case "flip":
		f, _ := l.o.FS.OpenReadWrite(path, category)
		defer f.Close()
		_, err = f.WriteAt([]byte{^e.Data[0]}, int64(bytes.Index(readFile(t, l.o.FS, path), e.Data)))
	case "unlink":
		err = l.o.FS.Remove(path)
	case "check", "stopped-check":
		err = l.Check(s, func(int) error { return map[string]error{"stopped-check": io.EOF}[word] })
	case "copy":
		_, err = l.Group(1).Copy(1)
	case "retire":
		l.Group(1).TruncateTo(1, 1)
		_, err = l.Retire(s.ID)
	case "drop":
		l.Group(1).TruncateTo(1, 1)
		err = l.Drop(s.ID)
	case "rewrite":
		data := map[facts.Value][]byte{"": e.Data, "fails": e.Data, "other": make([]byte, len(e.Data))}[v]
		if l.Rewrite(s.ID, func(_, _ uint64) ([]byte, error) { return data, map[facts.Value]error{"fails": io.EOF}[v] }) != nil {
			err = errors.New("refused")
		}
	}
	return err
}

func TestOnlyCopiesOfTheSameEntryAreMerged(t *testing.T) {
	data, other := []byte("12345678"), []byte("abcdefgh")
	damaged := Copy{Term: 1, Size: 8, CRC: checksum(data), Payload: make([]byte, 8)}
	for name, c := range map[string]Copy{
		"":                {Term: 1, Size: 8, CRC: damaged.CRC, Payload: data},
		"another term":    {Term: 2, Size: 8, CRC: damaged.CRC, Payload: data},
		"other data":      {Term: 1, Size: 8, CRC: checksum(other), Payload: other},
		"too long":        {Term: 1, Size: 8, CRC: damaged.CRC, Payload: slices.Concat(data, data)},
		"a negative size": {Term: 1, Size: -1, Payload: []byte{}},
	} {
		copies := []Copy{damaged, c}
		if c.Size < 0 {
			slices.Reverse(copies)
		}
		if e := Merge(1, copies); (e != nil) != (name == "") {
			t.Errorf("%q gives the entry %v", name, e)
		}
	}
}
