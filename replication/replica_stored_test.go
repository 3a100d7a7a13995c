package replication

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

var markNames = []string{"synced", "unsynced", "doubtful", "lost"}

// storedReplica is what a replica has when it starts.
type storedReplica struct {
	members       membership
	last, applied uint64
	entryBytes    int
	mark          syncMark
	is            map[string]bool
}

func threeVoters() membership { return firstMembership(map[uint64]string{1: "a", 2: "b", 3: "c"}) }

// editMembers knows the words for a membership.
func editMembers(m *membership, word string, v facts.Value) bool {
	list := map[string]*[]uint64{
		"voters": &m.raft.Voters, "learners": &m.raft.Learners, "outgoing": &m.raft.VotersOutgoing, "removed": &m.removed,
	}[word]
	if list != nil {
		*list = v.Numbers()
	}
	return list != nil
}

// store takes the words that hold from the start, wherever they stand, and returns the others.
func (r *replica) store(script string) (steps string) {
	d := &r.disk
	*d = storedReplica{members: threeVoters(), last: 10, applied: 8, entryBytes: 16, is: map[string]bool{}}
	for word, v := range facts.Words(script) {
		switch word {
		case "empty":
			d.last, d.applied = 0, 0
		case "applied":
			d.applied = v.Number()
		case "long": // two entries fill a segment
			d.entryBytes = 20 << 10
		case "mark":
			d.mark = syncMark(slices.Index(markNames, string(v)))
		case "system", "surveying", "joins", "offline", "may-have-grown", "seeded", "founded", "ran-alone", "as-standby", "only-state",
			"vacated", "others-in-cluster", "history":
			d.is[word] = true
		default:
			if !editMembers(&d.members, word, v) {
				steps += " " + word + "=" + string(v)
			}
		}
	}
	return steps
}

func termOf(index uint64) uint64 { return []uint64{0, 1, 4, 4, 4, 4, 5}[min(index, 6)] }

func (r *replica) dataOf(index uint64) []byte {
	return fmt.Appendf(nil, "entry %-*d", r.disk.entryBytes, index)
}

func (r *replica) options() Options {
	d := &r.disk
	command := func(name string) []byte { return []byte(name + " ") }
	o := Options{
		NodeID: r.self, FS: vfs.NewMem(), Dir: "log", Groups: []uint64{0, 1}, Machines: map[uint64]Machine{}, Peers: map[uint64]string{},
		ElectionTicks: 10, SegmentBytes: 64 << 10, FollowerLagBytes: 4, Boot: "boot", ClusterID: func() string { return "ours" },
		Join: d.is["joins"], Offline: d.is["offline"], MayHaveGrown: d.is["may-have-grown"], Seeded: d.is["seeded"],
		Founded: d.is["founded"], Standby: d.is["as-standby"],
		Fatal:  func(error) { r.Note("fatal") },
		Logger: slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Damage: damage.NewRegistry(slog.New(slog.DiscardHandler)),
		Disk:   diskspace.New(diskspace.Options{Gauge: func() (_, _ int64) { return r.free.Load(), 64 << 20 }}),
		Codec: Codec{
			AppendHeader: func(b []byte, _ int64) []byte { return b },
			AppendBatch:  func(b []byte, _, _, _ uint64, commands []byte) []byte { return append(b, commands...) },
			LeaderUp:     func(_, _ uint64) []byte { return command("LeaderUp") },
			NodeUp:       func(_, _, _ uint64) []byte { return command("NodeUp") },
			NodeDown:     func(node, _ uint64) []byte { return command(facts.Named("NodeDown", node)) },
			Tick:         func() []byte { return command("Tick") },
			PossibleLoss: func() []byte { return command("PossibleLoss") },
			Hash:         func(_, _ uint64, _ []byte) uint64 { return 1 },
		},
	}
	if d.is["history"] {
		o.History = HistoryOptions{Dir: "history", Age: time.Hour, Bytes: 1 << 30}
	}
	for _, id := range d.members.raft.Voters {
		o.Peers[id] = "address"
	}
	r.free.Store(64 << 20)
	o.EnsureDefaults()
	return o
}

// Write notes the level of each line that the node logs.
func (r *replica) Write(line []byte) (int, error) {
	r.Note(map[bool]string{true: "error", false: "warning"}[bytes.Contains(line, []byte("level=ERROR"))])
	return len(line), nil
}

func (r *replica) open() (err error) {
	d, o := &r.disk, r.options()
	r.n = newNode(o)
	r.n.net = r
	r.n.start = r.n.start.Add(-time.Hour) // so that no peer has been heard lately
	r.keeper = &keeper{n: r.n}
	r.n.log, err = log.Open(log.Options{Dir: o.Dir, FS: o.FS, SegmentBytes: o.SegmentBytes, TailBytes: 1, Fatal: o.Fatal, Damage: o.Damage})
	r.must(errors.Join(err, r.n.history.load()))
	tested := bit(!d.is["system"])
	o.Machines[1-tested] = r.fill(1-tested, false)
	r.state = r.fill(tested, true)
	o.Machines[tested] = r.state
	r.n.marks.groups[tested] = d.mark
	if d.is["ran-alone"] {
		r.must(durable.Replace(o.FS, "log/"+aloneFile, nil))
	}
	if err := r.n.openGroups(r.n.env(), func(id uint64) GroupLog { return r.n.log.Group(id) }); err != nil {
		return err
	}
	close(r.n.opened)
	r.Group = r.n.Group(tested)
	r.clock.live = true
	if !d.is["surveying"] {
		r.survey = nil
	}
	return nil
}

// fill writes a group's log, and returns its state. The group that is not tested has applied its whole log.
func (r *replica) fill(id uint64, tested bool) *scriptedMachine {
	d := &r.disk
	m := &scriptedMachine{note: func(string, ...any) {}, nodes: map[uint64]registered{}}
	if tested {
		m.note = r.Note
	}
	if d.last == 0 {
		return m
	}
	m.index, m.term, m.durable, m.conf, m.stamp = d.applied, termOf(d.applied), d.applied, d.members.encode(), 1
	write := func(w log.Write) {
		w.Sync = true
		r.n.log.Group(id).Append(w, func() {})
		synctest.Wait()
	}
	hard := &pb.HardState{Term: new(uint64(5)), Commit: new(min(d.applied, d.last))}
	switch {
	case !tested:
		if d.is["others-in-cluster"] {
			m.conf = firstMembership(map[uint64]string{1: "a", 2: "b", 3: "c", 4: "d"}).encode()
		}
		write(log.Write{SnapshotIndex: m.index, SnapshotTerm: m.term, HardState: hard})
	case !d.is["only-state"]:
		write(log.Write{SnapshotIndex: 1, SnapshotTerm: 1})
		for index := uint64(2); index <= d.last; index++ {
			write(log.Write{Entries: []*pb.Entry{{Index: new(index), Term: new(termOf(index)), Data: r.dataOf(index)}}})
		}
		write(log.Write{HardState: hard})
	}
	if tested && d.is["vacated"] {
		m.conf = nil
	}
	return m
}

// damageEntry overwrites the start of an entry's data in its file.
func (r *replica) damageEntry(index uint64) {
	for _, s := range r.n.log.Segments() {
		text, err := durable.Read(r.n.opts.FS, r.n.log.Path(s.ID), 1<<20)
		r.must(err)
		if at := bytes.Index(text, r.dataOf(index)[:12]); at >= 0 {
			f, err := r.n.opts.FS.OpenReadWrite(r.n.log.Path(s.ID), vfs.WriteCategoryUnspecified)
			r.must(err)
			_, err = f.WriteAt([]byte("XXXXX"), int64(at))
			r.must(errors.Join(err, f.Close()))
		}
	}
}
