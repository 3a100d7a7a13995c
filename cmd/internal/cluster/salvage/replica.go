package salvage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

// replica is one group's state and log, without Raft.
type replica struct {
	*run
	id      uint64
	state   *store.Group
	entries *log.Group
	effects []core.Effect // of the last entry
	reached position      // the last entry whose effects the state has; zero without a replica
	cut     bool          // the state lacks the log's last entries
	term    uint64        // of the entries that submit appends
	intact  []message.Loc // the contents that removeLost could read, in order

	mu        sync.Mutex // guards the next two fields
	lastIndex uint64     // the last damaged entry that was read
	corrected *raftpb.Entry
}

func (r *run) openReplica(db *store.DB, id uint64) (g *replica, err error) {
	g = &replica{run: r, id: id, entries: r.log.Group(id)}
	g.state, err = db.Group(id, store.GroupOptions{
		ReadEntry:     g.readEntry,
		Fetch:         g.replaceLost,
		IsPlaceholder: isPlaceholder,
		OnEffects:     func(_ uint64, fx *core.Effects) { g.effects = slices.Clone(fx.List) },
	})
	return g, err
}

// replaceLost supplies a placeholder for the first of some contents, which could not be read. It refuses one that
// removeLost has read, because that message is still queued, and would be delivered with zeros.
func (g *replica) replaceLost(contents []message.Part) ([][]byte, error) {
	if _, queued := slices.BinarySearch(g.intact, contents[0].Loc); queued {
		return nil, errors.New("the message was intact a moment ago: check the disk, and run understudy recover again")
	}
	return [][]byte{placeholder(contents[0].Size)}, g.Disk.failure()
}

// placeholder returns a record of the given size, without a routing key or properties, whose body is zeros.
// It stands for a lost content until the message is removed.
func placeholder(size uint32) []byte {
	const sizeBytes = 4 // the body's size is padded to this length
	b := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, Properties: []byte{0, 0}})
	b = b[:len(b)-1]
	width := min(max(int(size)-len(b), 1), sizeBytes)
	body := max(int(size)-len(b)-width, 0)
	for i := range width {
		b = append(b, byte(body>>(7*i))|0x80)
	}
	b[len(b)-1] &^= 0x80
	return append(b, make([]byte, body)...)[:size]
}

func isPlaceholder(b []byte) bool { return bytes.Equal(b, placeholder(uint32(len(b)))) }

// correct returns a damaged entry if only single bits have flipped in it, and otherwise nil.
func (g *replica) correct(index uint64) *raftpb.Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lastIndex != index {
		c, _ := g.entries.Copy(index) // it is empty after an error
		c.CorrectBits()
		g.lastIndex = index
		g.corrected = log.Merge(index, []log.Copy{c})
	}
	return g.corrected
}

func (g *replica) readEntry(index uint64, offset, size int) ([]byte, error) {
	b, err := g.entries.Bytes(index, offset, size)
	if damage.Classify(err) != damage.Damaged {
		return b, err
	}
	if data := g.correct(index).GetData(); offset+size <= len(data) {
		return data[offset : offset+size], nil
	}
	return nil, err
}

// catchUp brings the state to the log's end.
func (g *replica) catchUp(ctx context.Context) error {
	first, _ := g.entries.FirstIndex()
	term, _ := g.entries.Term(first - 1)
	if err := g.state.Install(first-1, term); err != nil || g.state.Conf() == nil { // a crash may have interrupted an installation
		return err
	}
	g.reached.index, g.reached.term = g.state.Applied()
	if err := g.replay(ctx); err != nil {
		return err
	}
	return g.mendStreams(ctx)
}

// repair gives the group the newest state that the node has, and removes the unreadable messages.
func (g *replica) repair(ctx context.Context) error {
	if err := g.keepTails(g.state.Files()); err != nil {
		return err
	}
	if err := g.catchUp(ctx); err != nil {
		return err
	}
	if err := g.completeFromAside(ctx); err != nil {
		return err
	}
	if g.state.Conf() == nil {
		if g.asideDirs != nil && g.id == groups.System {
			return unreadableState(g.id)
		}
		return nil
	}
	if err := g.searchAside(); err != nil {
		return err
	}
	if err := g.fillFromLog(ctx); err != nil {
		return err
	}
	if err := g.removeLost(ctx); err != nil {
		return err
	}
	g.giveUpGaps()
	index, term := g.state.Applied()
	if g.cut { // no standby may replay the entries that were left out
		return g.truncate(index)
	}
	return g.state.ApplyConf(index, term, g.state.Conf()) // makes a checkpoint
}

// replay applies the rest of the log. It leaves out membership changes, because this node stays alone, and
// everything from an unreadable entry on, because later entries refer to that one's results.
func (g *replica) replay(ctx context.Context) error {
	index, _ := g.state.Applied()
	last, _ := g.entries.LastIndex()
	for index++; index <= last && ctx.Err() == nil; index++ {
		var e *raftpb.Entry
		if list, err := g.entries.Entries(index, index+1, 0); err == nil {
			e = list[0]
		} else if damage.Classify(err) != damage.Damaged {
			return err
		} else if e = g.correct(index); e == nil {
			return g.leaveOut(index, last)
		}
		data := e.GetData()
		if e.GetType() != raftpb.EntryNormal {
			data = nil
		}
		if err := g.apply(index, e.GetTerm(), data); err != nil {
			return err
		}
		g.reached = position{e.GetTerm(), index}
	}
	return ctx.Err()
}

func (g *replica) leaveOut(first, last uint64) error {
	if err := g.Disk.failure(); err != nil {
		return err
	}
	g.cut = true
	g.Entries = append(g.Entries, Entries{g.id, first, last, time.UnixMilli(g.state.Stamp()).UTC()})
	term, _ := g.entries.Term(last)
	return g.state.ApplyConf(last, term, g.state.Conf())
}

func (g *replica) apply(index, term uint64, data []byte) error {
	g.effects = nil
	err := g.state.Apply(index, term, data)
	g.state.Round()
	return cmp.Or(err, g.Disk.failure()) // a stream omits a message that it cannot read
}

// submit appends and applies a command of a node, or with node 0 a control command. Its term is new, so that
// no copy of the former log can have another entry under the same name.
func (g *replica) submit(node uint64, cmd entry.Command) error {
	var incarnation, seq uint64
	if node != 0 {
		incarnation, _, seq = g.state.Incarnation(node)
		seq++
	}
	index, _ := g.state.Applied()
	hard, _, _ := g.entries.InitialState()
	if g.term == 0 {
		g.term = hard.GetTerm() + 1
	}
	data := entry.AppendBatch(entry.AppendHeader(nil, g.state.Stamp()), node, incarnation, seq, entry.Append(nil, cmd))
	g.entries.Append(log.Write{
		HardState: &raftpb.HardState{Term: new(g.term), Commit: new(index)},
		Entries:   []*raftpb.Entry{{Index: new(index + 1), Term: new(g.term), Data: data}},
	}, func() {})
	return g.apply(index+1, g.term, data)
}

// truncate moves the live bodies of the entries up to last into the store, and discards those entries.
func (g *replica) truncate(last uint64) error {
	applied, _ := g.state.Applied()
	last = min(last, applied)
	done := make(chan error, 1)
	g.state.Evacuate(0, last+1, func(err error) { done <- err })
	if err := <-done; err != nil {
		return err
	}
	if term, err := g.entries.Term(last); err == nil {
		g.entries.TruncateTo(last, term)
	}
	return nil
}
