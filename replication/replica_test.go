package replication

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
)

// replica is node 1 with a real log and real Raft, whose groups run only when the test lets them. Unless a
// situation says otherwise, each group has the voters 1 to 3, is in term 5 without a leader, and has applied
// entry 8. Entries 2 to 5 are of term 4, and 6 to 10 of term 5. An election timeout is 10 ticks, or a second.
//
// The files replica_*_test.go define the words of situations and results.
type replica struct {
	facts.Record
	*Group // the data group, or with "system" the system group
	t      *testing.T
	n      *Node
	state  *scriptedMachine
	keeper *keeper
	disk   storedReplica

	self    uint64
	cluster map[uint64]*replica // the nodes that answer requests; nil for one that knows no request
	sender  uint64              // of the next messages
	paused  bool                // the apply goroutine does not run
	cut     atomic.Bool         // no frame can be sent
	free    atomic.Int64        // bytes of a disk of 64 MiB
	export  *Export
}

// decide checks a table, whose rows replace the "%" of a script. A result has the returned values, and those
// parts of the final state and those events whose names are watched. Only events after the last ">" count.
func decide(t *testing.T, script, watched string, table facts.Table) {
	t.Helper()
	replay.Test(t, func(t *testing.T) {
		t.Helper()
		table.Check(t, func(row string) string {
			cluster := map[uint64]*replica{}
			defer closeAll(cluster)
			return playReplica(t, 1, cluster, strings.Replace(script, "%", row, 1)).result(watched)
		})
	})
}

func playReplica(t *testing.T, id uint64, cluster map[uint64]*replica, script string) *replica {
	r := &replica{t: t, self: id, cluster: cluster, sender: 2}
	steps := r.store(script)
	cluster[id] = r
	if err := r.open(); err != nil {
		r.Returns(err)
		return r
	}
	r.settle()
	for word, v := range facts.Words(steps) {
		known := r.setGroup(word, v) || r.setNode(word, v) || r.hearRaft(word, v) || r.hearOther(word, v) ||
			r.callGroup(word, v) || r.callKeeper(word, v) || r.callLink(word, v) || r.direct(word, v)
		if !known {
			t.Fatalf("unknown word %q", word)
		}
		r.settle()
	}
	return r
}

// direct knows the words that steer the test.
func (r *replica) direct(word string, v facts.Value) bool {
	switch word {
	case ">":
		r.Clear()
	case "from":
		r.sender = v.Number()
	case "peer": // its id and its own situation, with "+" between the words
		id, script, _ := strings.Cut(strings.ReplaceAll(string(v), "+", " "), " ")
		playReplica(r.t, facts.Value(id).Number(), r.cluster, script)
	case "mute-peer":
		r.cluster[v.Number()] = nil
	case "pause", "resume":
		r.paused = word == "pause"
	case "cut", "heal":
		r.cut.Store(word == "cut")
	case "wait":
		time.Sleep(v.Duration())
	case "tick": // the next one, or that with the given number
		if v != "" {
			r.ticks = v.Number() - 1
		}
		r.in.tick()
	default:
		return false
	}
	return true
}

// settle plays the goroutines of all groups until they are idle.
func (r *replica) settle() {
	for busy := true; busy; {
		busy = false
		for _, id := range slices.Sorted(maps.Keys(r.cluster)) {
			if node := r.cluster[id]; node != nil && node.Group != nil {
				busy = node.playGroups() || busy
			}
		}
	}
}

func (r *replica) playGroups() (busy bool) {
	for _, g := range r.n.all()[:2] { // a group that is added later has goroutines
		synctest.Wait()
		busy = busy || g.in.hasEvents()
		g.turn()
		synctest.Wait()
		busy = (!r.paused && g.apply.step()) || g.in.hasEvents() || busy
	}
	synctest.Wait()
	return busy
}

func (in *inbox) hasEvents() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.events) > 0
}

// closeAll first ends the calls of all nodes. A node would otherwise still ask a peer that is closing.
func closeAll(cluster map[uint64]*replica) {
	for _, r := range cluster {
		if r != nil {
			r.n.cancel()
		}
	}
	synctest.Wait()
	for _, r := range cluster {
		r.close()
	}
}

func (r *replica) close() {
	if r != nil {
		r.n.cancel()
		r.n.wait.Wait()
		_ = r.n.log.Close()
	}
}

func (r *replica) must(err error) {
	if err != nil {
		r.t.Fatal(err)
	}
}

// background makes a call that waits for the groups. One that never ends returns nothing.
func (r *replica) background(call func(ctx context.Context) any) {
	r.n.wait.Go(func() { r.Returns(call(r.n.ctx)) })
}

func (r *replica) result(watched string) string {
	if r.Group == nil {
		return r.Show(watched)
	}
	return r.Show(watched, slices.Concat(r.describeVote(), r.describeData())...)
}

// describeVote returns the parts of the state that decide elections.
func (r *replica) describeVote() []string {
	s, raw := r.Status(), r.raw.BasicStatus()
	_, noAloneFile := r.n.opts.FS.Stat(r.alonePath())
	list := []string{
		s.Role,
		facts.Named("term", s.Term),
		facts.Named("voters", s.Voters),
		facts.If(len(s.Learners) > 0, facts.Named("learners", s.Learners)),
		facts.If(s.Leader != 0, facts.Named("follows", s.Leader)),
		facts.If(raw.GetVote() != 0, facts.Named("voted", raw.GetVote())),
		facts.If(raw.LeadTransferee != 0, facts.Named("transfer", raw.LeadTransferee)),
		facts.If(r.standAt != 0, facts.Named("stands", r.standAt)),
		facts.If(r.survey != nil, "survey"),
		facts.If(r.unchecked, "unchecked"),
		facts.If(r.n.solo.checked.Load(), "checked"),
		facts.If(noAloneFile == nil, "ran-alone"),
		facts.If(r.n.forgot.Load(), "all-forgot"),
		facts.If(r.n.HadAmnesia(), "had-amnesia"),
		facts.If(r.suspects != nil, facts.Named("suspects", r.suspects)),
		facts.If(!r.lostAt.IsZero(), "loss"),
		facts.If(r.reverted, "reverted"),
		facts.If(s.Durability.Obstacle != "", "obstacle"),
		facts.If(r.n.ownFault().Kind != 0, facts.Named("fault", r.n.ownFault().Kind)),
		[]string{"", "delayed", "forbidden"}[r.env.formation.Load()],
		facts.Named("reached", r.n.reached.of(r.id, 2).index),
		facts.Named("mark", markNames[r.n.marks.of(r.id)]),
		facts.If(r.syncing.unsynced, "unsynced"),
		facts.Named("unheard", len(loadUnheard(r.n.opts.FS, r.n.opts.Dir, r.term).limits)),
	}
	if a := r.amnesia; a != nil {
		list = append(list, "amnesia", facts.If(a.floor == nil && a.waiting != "", "waits="+a.waiting))
		if a.floor != nil {
			list = append(list, facts.Named("floor", *a.floor), facts.Named("after-term", a.term))
		}
	}
	if d := r.doubt; d != nil {
		list = append(list, "doubt", facts.If(d.floor != nil, facts.Named("floor", *cmp.Or(d.floor, &logEnd{}))))
	}
	return list
}

// describeData returns the parts of the state that say what the node has, and whether it serves.
func (r *replica) describeData() []string {
	s, found := r.Status(), r.n.opts.Damage.Status()
	list := []string{
		facts.Named("first", s.FirstIndex),
		facts.Named("end", r.logEnd()),
		facts.Named("commit", s.Commit),
		facts.Named("applied", s.Applied),
		facts.Named("segments", len(r.n.log.Segments())),
		facts.If(len(r.state.bodies) > 0, facts.Named("bodies", r.state.bodies)),
		facts.If(s.Error != "", "stopped"),
		facts.If(r.me.incarnation != 0, "registered"),
		facts.If(s.Standby, "standby"),
		facts.If(r.HasReplica(), "replica"),
		facts.If(r.wanted, "wanted"),
		facts.If(r.snapshots.busy, "receiving"),
		facts.If(len(r.n.pins) > 0, "pinned"),
		facts.If(r.snapshots.retained[2] != nil, "retains"),
		facts.If(r.Incoming().Lacking > 0, "no-room"),
		facts.If(len(r.n.history.Retired) > 0, facts.Named("retired", len(r.n.history.Retired))),
		facts.If(r.apply.feed.active.Load(), facts.Named("fed", r.apply.feed.cursor.Load())),
		facts.If(r.n.Unusable() != nil, "unusable"),
	}
	for _, f := range found.Files {
		list = append(list, strings.TrimSuffix("damaged="+f.Obstacle, "="))
	}
	if other := r.cluster[2]; other != nil {
		list = append(list, facts.If(len(other.n.pins) > 0, "peer-pinned"), facts.If(len(other.n.Holds()) > 0, "peer-holds"))
	}
	return list
}
