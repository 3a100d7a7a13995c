package replication

import (
	"context"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
)

// vacate discards this node's replica after the node was removed from the group. Raft's term and
// vote are kept.
func (g *Group) vacate(b *bulletin) {
	if (logEnd{b.term, b.index}).before(g.logEnd()) {
		return // the bulletin is older than this replica
	}
	if g.discard(b.index, b.term, b) {
		g.logger.Info("this node's replica has moved to another node, and is discarded")
		g.bulletin = b
	}
}

// discard begins to replace the replica by an empty state at index and term, and reports whether it
// could begin. b is the leader's bulletin, which describes the group from then on, and may be nil.
func (g *Group) discard(index, term uint64, b *bulletin) bool {
	fed := g.me.incarnation != 0
	hide := func() { // readers must not see the empty state
		if b != nil {
			g.newest.Store(b)
		}
		g.hasReplica.Store(false)
	}
	started := g.rebuild(index, term, func() error {
		g.apply.round()
		hide()
		if fed { // hide here too: the apply goroutine may run before discard returns
			g.apply.feed.resume()
		}
		if err := g.machine.Vacate(index, term); err != nil {
			return fmt.Errorf("discard the replica: %w", err)
		}
		return nil
	})
	if started {
		g.wanted = g.wanted || fed
		hide()
	}
	return started
}

// Found gives a group that was added to a running cluster its first voters. voters maps their ids
// to their peer addresses, and each of them must call Found with the same map. It does nothing on
// other nodes, or if this node has ever had a replica. Its only error is that of ctx. Safe from any
// goroutine.
//
// The caller must know that the group has not served anyone yet. A replica with amnesia concludes that it
// has lost no promised entry, so the call must be repeated while that lasts.
func (g *Group) Found(ctx context.Context, voters map[uint64]string) error {
	if _, ok := voters[g.env.self]; !ok {
		return nil
	}
	conf := firstMembership(voters).encode()
	return g.Insist(ctx, func([]byte) error {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.found(conf) }})
		return nil
	}, nil, func() bool { return g.Status().LastIndex > 0 && !g.founding.Load() })
}

func (g *Group) found(conf []byte) {
	if g.amnesia != nil {
		g.amnesia.unused = true
	}
	if last, _ := g.log.LastIndex(); g.err != nil || last != 0 || !g.remote() {
		return
	}
	if g.rebuild(firstIndex, firstTerm, func() error { return g.machine.ApplyConf(firstIndex, firstTerm, conf) }) {
		g.founding.Store(true)
	}
}

// rebuild stops Raft, lets change give the machine a state at index and term, and restarts Raft
// with an empty log after that entry. Raft's unfinished writes and applies complete first, and
// their responses and reports are discarded. It returns false while a snapshot is being received.
func (g *Group) rebuild(index, term uint64, change func() error) bool {
	if g.rebuilding || !g.snapshots.begin(nil) {
		return false
	}
	g.rebuilding = true
	g.generation++
	g.stopLeading()
	restart := event{kind: eventCall, call: (*Group).rebuilt}
	changed := event{kind: eventCall, call: func(g *Group) {
		g.log.Append(g.marker(index, term), func() { g.in.put(restart) })
	}}
	g.log.Append(log.Write{}, func() {
		g.apply.put(work{rebuilds: true, feed: func() error {
			if err := change(); err != nil {
				return err
			}
			g.in.put(changed)
			return g.apply.buffers.reset()
		}})
	})
	return true
}

// marker returns the write that empties the log, so that it starts after the given entry. If Raft's
// current term is at least the entry's, that term and its vote are kept.
func (g *Group) marker(index, term uint64) log.Write {
	hard, _, _ := g.log.InitialState()
	vote := uint64(0)
	if hard.GetTerm() >= term {
		vote = hard.GetVote()
	}
	hard = &pb.HardState{Term: new(max(term, hard.GetTerm())), Vote: new(vote), Commit: new(index)}
	return log.Write{HardState: hard, SnapshotIndex: index, SnapshotTerm: term, Sync: true}
}

func (g *Group) rebuilt() {
	if g.err != nil {
		return
	}
	leader, term := g.leader, g.term
	g.rebuilding = false
	g.leader = 0
	g.role = 0
	g.standAt = 0
	g.proposed = nil
	g.appended = appended{bytes: g.appended.bytes}
	g.acked = lastAck{}
	g.snapshots.release()
	if err := g.startRaft(); err != nil {
		g.fail(err)
		return
	}
	// This node itself was the leader if it had begun the group again, and a lost replica has returned.
	if g.remote() && leader != 0 && leader != g.env.self && term >= g.term {
		g.hearOf(leader, term)
	} else if !g.remote() {
		g.campaignAlone()
		g.stand(0)
	}
	g.founding.Store(false)
}
