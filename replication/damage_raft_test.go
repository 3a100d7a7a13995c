package replication

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
)

// storage.Entries gives Raft no entry or an invented one, where raft.Storage promises a real one. These tests
// pin how each of the library's three readers takes that. A new reader would escape them.
func TestTheReadersOfThisRaftVersionAreKnown(t *testing.T) {
	const reviewed = "go.etcd.io/raft/v3 v3.7.0\n"
	if modules, err := os.ReadFile("../go.mod"); !bytes.Contains(modules, []byte(reviewed)) {
		t.Errorf("check every caller of raftLog.slice against storage.Entries, and then enter the new version here (%v)", err)
	}
}

// memoryLog is a GroupLog that only Raft reads.
type memoryLog struct{ *raft.MemoryStorage }

func (memoryLog) SetConfState(*pb.ConfState)               {}
func (memoryLog) SetSnapshot(func() (*pb.Snapshot, error)) {}
func (memoryLog) Append(log.Write, func())                 {}
func (memoryLog) TruncateTo(_, _ uint64)                   {}
func (memoryLog) Bytes(uint64, int, int) ([]byte, error)   { return nil, log.ErrBounds }

// awaitingEntry runs a test on a voter whose committed entry 2 is being fetched, with the lowest and the default size limits.
func awaitingEntry(t *testing.T, applied uint64, test func(g *Group)) {
	for _, inflight := range []uint64{1, 0} {
		g, _ := bare(1)
		g.env.opts.InflightBytes = inflight
		disk := raft.NewMemoryStorage()
		g.log = memoryLog{disk}
		one, two := new(uint64(1)), new(uint64(2))
		conf := &pb.ConfState{Voters: []uint64{1, 2}, AutoLeave: new(false)}
		err := errors.Join(
			disk.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: conf, Index: one, Term: one}}),
			disk.Append([]*pb.Entry{{Index: two, Term: one}}),
			disk.SetHardState(&pb.HardState{Term: one, Commit: two}))
		if err == nil {
			g.raw, err = raft.NewRawNode(g.config(applied))
		}
		if err != nil {
			t.Fatal(err)
		}
		g.awaited.index = 2
		test(g)
	}
}

// entriesFor takes a Ready, and returns the indexes of the entries that it sends to a node or a local thread.
func entriesFor(g *Group, to uint64) (indexes []uint64) {
	for _, m := range g.takeReady().Messages {
		if m.GetTo() == to {
			for _, e := range m.Entries {
				indexes = append(indexes, e.GetIndex())
			}
		}
	}
	return indexes
}

func fromNode(from uint64, kind pb.MessageType) *pb.Message {
	return &pb.Message{Type: &kind, From: &from, To: new(uint64(1)), Term: new(uint64(2))}
}

func TestRaftAppliesNothingPastAnAwaitedEntryAndAsksAgain(t *testing.T) {
	awaitingEntry(t, 1, func(g *Group) {
		if got := entriesFor(g, raft.LocalApplyThread); got != nil || !g.raw.HasReady() {
			t.Errorf("Raft applies %v, and asks again: %v", got, g.raw.HasReady())
		}
		g.awaited.index = 0
		if got := entriesFor(g, raft.LocalApplyThread); !slices.Equal(got, []uint64{2}) {
			t.Errorf("after the fetch, Raft applies %v", got)
		}
	})
}

func TestRaftCampaignsOnlyWithoutAnAwaitedCommittedEntry(t *testing.T) {
	awaitingEntry(t, 1, func(g *Group) {
		for _, want := range []raft.StateType{raft.StateFollower, raft.StatePreCandidate} {
			if err := g.raw.Campaign(); err != nil || g.raw.BasicStatus().RaftState != want {
				t.Errorf("the replica is %v, want %v: %v", g.raw.BasicStatus().RaftState, want, err)
			}
			g.awaited.index = 0
		}
	})
}

func TestRaftSendsNothingInPlaceOfAnAwaitedEntryAndAsksAgain(t *testing.T) {
	awaitingEntry(t, 2, func(g *Group) {
		_ = g.raw.Campaign() // only a leader passes the last check
		for _, kind := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp} {
			g.injectRaft(fromNode(1, kind))
			g.injectRaft(fromNode(2, kind))
		}
		g.takeReady()
		refusal := fromNode(2, pb.MsgAppResp)
		refusal.Reject = new(true)
		refusal.Index = new(uint64(2))
		refusal.RejectHint = new(uint64(1))
		g.injectRaft(refusal)
		if got := entriesFor(g, 2); got != nil {
			t.Errorf("Raft sends %v", got)
		}
		g.awaited.index = 0
		g.injectRaft(fromNode(2, pb.MsgHeartbeatResp))
		if got := entriesFor(g, 2); !slices.Equal(got, []uint64{2, 3}) {
			t.Errorf("after the fetch, Raft sends %v", got)
		}
	})
}
