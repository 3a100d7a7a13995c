package store

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// newStreams makes a broker with the stream s, and a queue whose dead letters go there.
func newStreams(t testing.TB, fs vfs.FS) *broker {
	b := &broker{t: t, fs: fs, dir: "store", log: newToyLog()}
	b.open()
	t.Cleanup(func() { b.close() })
	b.apply(0, 0, encode(&entry.NodeUp{Node: 1, Nonce: 1}, &entry.VhostCreate{ID: "v", Name: "/"},
		&entry.LevelRaise{Level: 2}))
	b.do(&entry.Attach{Vhost: "/", Connection: "test"})
	b.do(&entry.ChannelOpen{Ref: channelOne})
	b.do(&entry.ChannelOpen{Ref: channelTwo}, &entry.TxSelect{Ref: channelTwo})
	b.do(&entry.QueueDeclare{Ref: channelOne, Name: "s", Durable: true, Arguments: message.AppendTable(nil, message.Table{
		{Key: "x-queue-type", Value: "stream"}, {Key: "x-stream-max-segment-size-bytes", Value: int32(2000)}})})
	b.do(&entry.QueueDeclare{Ref: channelOne, Name: "one", Arguments: message.AppendTable(nil, message.Table{
		{Key: "x-dead-letter-exchange", Value: ""}, {Key: "x-dead-letter-routing-key", Value: "s"}})})
	return b
}

var channelTwo = entry.Ref{Session: 1, Epoch: 1, Channel: 2}

// bodies are all messages of the stream, whose offsets are checked.
func (b *broker) bodies() (list []string) {
	b.t.Helper()
	r := b.g.Read(1<<32|1, 0, 0)
	defer r.Close()
	for {
		some, err := r.Next(7)
		b.must(err)
		if len(some) == 0 {
			return list
		}
		for _, m := range some {
			var x message.Record
			b.must(message.ParseRecord(m.Record, &x))
			headers, err := message.PropertiesHeaders(x.Properties)
			b.must(err)
			if at, _ := headers.Get(message.HeaderOffset); at != int64(len(list)) ||
				m.Offset != uint64(len(list)) || x.BodySize != uint64(len(x.Body)) {
				b.t.Fatalf("message %d says that it is %v, of %d bytes, and has %d", len(list), at, x.BodySize, len(x.Body))
			}
			list = append(list, string(x.Body))
		}
	}
}

func TestAStreamKeepsEveryMessageThroughCrashesAndLogTruncation(t *testing.T) {
	mem := vfs.NewCrashableMem()
	b := newStreams(t, mem)
	rng := newRNG(uint64(11))
	var want, open []string // the bodies in the stream, and in the open transaction
	for i := range 600 {
		body := fmt.Sprint("message ", i)
		b.stamp += 50 // segments that small last a second
		record := coretest.Record("", "s", nil, body)
		switch rng.IntN(12) {
		case 0: // a message in pieces, with one entry for each
			b.do(&entry.Fragment{Ref: channelOne, Piece: []byte("piece ")})
			if rng.IntN(2) == 0 {
				b.checkpoint()
			}
			r := message.Record{
				Form:       message.FormAMQP091,
				RoutingKey: []byte("s"),
				Properties: []byte{0, 0},
				BodySize:   uint64(6 + len(body)),
			}
			b.do(&entry.Publish{Ref: channelOne, Fragmented: true, Record: append(message.AppendRecord(nil, &r), body...)})
			want = append(want, "piece "+body)
		case 1:
			b.do(&entry.Publish{Ref: channelTwo, Record: record})
			open = append(open, body)
		case 2:
			b.do(&entry.TxCommit{Ref: channelTwo})
			want, open = append(want, open...), nil
		case 3: // a dead letter
			b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "one", nil, body)})
			fx := b.do(&entry.Get{Ref: channelOne, Queue: "one"})
			if rng.IntN(2) == 0 {
				b.checkpoint()
			}
			b.do(&entry.Settle{Ref: channelOne, Outcome: entry.Rejected, First: fx[0].Tag, Last: fx[0].Tag})
			want = append(want, body)
		case 4:
			b.checkpoint()
		case 5:
			b.letGo()
		case 6:
			at, _ := b.g.Durable()
			b.evacuate(at + 1)
		case 7:
			mem = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 30, RNG: rng})
			b.fs = mem
			b.restart()
		default:
			b.do(&entry.Publish{Ref: channelOne, Record: record})
			want = append(want, body)
		}
		if got := b.bodies(); i%20 == 0 && fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("step %d: the stream has %d messages\n%v\nwant %d\n%v", i, len(got), got, len(want), want)
		}
	}
	if got := b.bodies(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the stream has\n%v\nwant\n%v", got, want)
	}
}

// An initial snapshot must include stream messages, because standbys, rewinds and restored backups
// start from one.
func TestASeedHasTheMessagesOfStreams(t *testing.T) {
	source := newStreams(t, vfs.NewMem())
	for i := range 200 {
		source.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, fmt.Sprint("message ", i))})
	}
	want := source.bodies()
	s, err := source.g.Snapshot()
	source.must(err)
	var seed bytes.Buffer
	_, err = s.WriteWhole(&seed)
	source.must(errors.Join(err, s.Close()))

	mem := vfs.NewCrashableMem()
	to := &broker{t: t, fs: mem, dir: "store", log: newToyLog()}
	to.open()
	t.Cleanup(func() { to.close() })
	for kept := 100; kept < seed.Len(); kept += seed.Len() / 7 {
		if to.g.Seed(t.Context(), bytes.NewReader(seed.Bytes()[:kept]), []byte("one voter")) == nil {
			t.Fatal("half a seed was taken")
		}
	}
	to.must(to.g.Seed(t.Context(), &seed, []byte("one voter")))
	for range 2 {
		if got := to.bodies(); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%d messages came with the seed, want %d", len(got), len(want))
		}
		if missing := to.g.Files().Lacking(); len(missing) > 0 {
			t.Errorf("it lacks %v", missing)
		}
		mem = mem.CrashClone(vfs.CrashCloneCfg{})
		to.fs = mem
		to.close()
		to.open()
	}
}

// Each election adds an empty entry, which must not repeat the previous entry's writes to streams.
func TestAnEntryOfRaftsOwnWritesNothing(t *testing.T) {
	b := newStreams(t, vfs.NewMem())
	var want []string
	for i := range 5 {
		want = append(want, fmt.Sprint("message ", i))
		b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, want[i])})
	}
	i := b.log.append(nil)
	b.must(b.g.Apply(i, 2, nil))
	b.g.Round()
	b.log.note(i, b.g.Fingerprint())
	b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, "message 5")})
	want = append(want, "message 5")
	s, err := b.g.Snapshot()
	b.must(err)
	var seed bytes.Buffer
	_, err = s.WriteWhole(&seed)
	b.must(errors.Join(err, s.Close()))

	to := &broker{t: t, fs: vfs.NewMem(), dir: "store", log: newToyLog()}
	to.open()
	t.Cleanup(func() { to.close() })
	b.must(to.g.Seed(t.Context(), &seed, []byte("one voter")))
	if got := to.bodies(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("a seed that was made behind it has %v, want %v", got, want)
	}
}

// A rewind works on a hard-linked copy, and must leave the former primary's own files unchanged.
func TestACopyThatContinuesWritesToItsOwnFiles(t *testing.T) {
	mem := vfs.NewMem()
	b := newStreams(t, mem)
	b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, "before")})
	b.checkpoint()
	b.close()
	b.must(CopyImage(mem, "store", "copy"))
	b.must(LinkStreams(mem, "store-streams", "copy-streams"))
	name := fmt.Sprintf("store-streams/%d/%016x/%020d", brokerGroup, 1<<32|1, 0)
	before, err := mem.Stat(name)
	b.must(err)

	to := &broker{t: t, fs: mem, dir: "copy", log: b.log, linked: true}
	to.open()
	t.Cleanup(func() { to.close() })
	to.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, "after")})
	to.checkpoint()
	if got := to.bodies(); fmt.Sprint(got) != "[before after]" {
		t.Errorf("the copy has %v", got)
	}
	if after, err := mem.Stat(name); err != nil || after.Size() != before.Size() {
		t.Errorf("the former file had %d bytes, and is %v, %v", before.Size(), after, err)
	}
}

// letGo truncates the log as a node would: it drops the entries that are checkpointed and have no
// live content.
func (b *broker) letGo() {
	first, _ := b.log.bounds()
	durable, _ := b.g.Durable()
	for to := durable + 1; to > first; to-- {
		if n, _ := b.g.Live(first, to); n == 0 {
			b.log.truncate(to)
			return
		}
	}
}

func TestAStreamWithALimitGivesTheDiskBack(t *testing.T) {
	mem := vfs.NewCrashableMem()
	b := newStreams(t, mem)
	const limit = 1 << 20
	b.do(&entry.QueueDeclare{Ref: channelOne, Name: "small", Durable: true, Arguments: message.AppendTable(nil, message.Table{
		{Key: "x-queue-type", Value: "stream"}, {Key: "x-max-length-bytes", Value: int32(limit)}})})
	body := string(make([]byte, 1000))
	for range 100 {
		for range 100 {
			b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "small", nil, body)})
		}
		b.checkpoint()
		if size := diskSize(t, mem, "store-streams"); size > limit*13/10 {
			t.Fatalf("the files have %d bytes, the limit is %d", size, limit)
		}
	}
}

// diskSize returns the total size of the files below a directory.
func diskSize(t *testing.T, fs vfs.FS, dir string) (bytes int64) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			bytes += diskSize(t, fs, path)
			continue
		}
		bytes += info.Size()
	}
	return bytes
}

func TestAFailedReadLeavesNoEmptyMessageInAStream(t *testing.T) {
	b := newStreams(t, vfs.NewMem())
	b.do(&entry.Publish{Ref: channelTwo, Record: coretest.Record("", "s", nil, "intact")})
	b.db.o.Fatal = func(error) {}
	b.g.o.ReadEntry = func(uint64, int, int) ([]byte, error) { return nil, syscall.ESTALE }
	_, _, seq := b.g.Incarnation(1)
	commands := encode(&entry.TxCommit{Ref: channelTwo})
	commit := coretest.Entry(b.stamp, entry.Batch{Node: 1, Incarnation: 1, Seq: seq + 1, Commands: commands})
	index := b.log.append(commit)
	if err := b.g.Apply(index, 1, commit); !errors.Is(err, syscall.ESTALE) {
		t.Fatalf("the commit: %v", err)
	}
	_ = b.db.Close() // the store has failed
	b.open()
	for at, _ := b.g.Applied(); at < index; at++ {
		b.must(b.g.Apply(at+1, 1, b.log.entries[at+1]))
	}
	b.g.Round()
	if got := fmt.Sprint(b.bodies()); got != "[intact]" {
		t.Errorf("after a restart, the stream has %s", got)
	}
}
