package simulation

import (
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// A promise returns nil if a crashed node's disk has everything that its last message has claimed.
type promise func(dir *datadir.Dir, l *log.Log) error

// checkPromise fails the run unless a promise holds on a copy of a crashed node's disk.
func checkPromise(n *Node, p promise) {
	w := n.world
	program := datadir.Program{Version: "simulated", Level: entry.Level, Keys: n.Config.EncryptionKeys()}
	dir, err := datadir.OpenUsed(n.disk.Restart(), n.Config.Data, program)
	w.Must("open the data of "+n.Name, err)
	defer dir.Close()
	fatal := func(err error) { w.Errorf("the copy of the log of %s has failed: %v", n.Name, err) }
	l, err := log.Open(log.Options{Dir: dir.Path(datadir.LogDir), FS: dir.FS(), SegmentBytes: 1 << 20, Fatal: fatal})
	w.Must("open the log of "+n.Name, err)
	if err := errors.Join(p(dir, l), l.Close()); err != nil {
		w.Errorf("%s has not kept the promise of its last message: %v", n.Name, err)
	}
}

// inTermOf calls check if a group's stored term is that of a message. A later term releases the node
// from its promise, and an earlier term breaks it.
func inTermOf(m *pb.Message, g *log.Group, check func(stored *pb.HardState) error) error {
	stored, _, err := g.InitialState()
	switch {
	case err != nil || stored.GetTerm() > m.GetTerm():
		return err
	case stored.GetTerm() < m.GetTerm():
		return fmt.Errorf("%v in term %d of group %d, but the stored term is %d", m.GetType(), m.GetTerm(), g.ID(), stored.GetTerm())
	}
	return check(stored)
}

func votedFor(candidate, group uint64, m *pb.Message) promise {
	return func(_ *datadir.Dir, l *log.Log) error {
		return inTermOf(m, l.Group(group), func(stored *pb.HardState) error {
			if stored.GetVote() != candidate {
				return fmt.Errorf("a vote for node %d in term %d of group %d, but the stored vote is %d",
					candidate, m.GetTerm(), group, stored.GetVote())
			}
			return nil
		})
	}
}

// voteIsStored is the promise of a vote.
func voteIsStored(group uint64, m *pb.Message) promise { return votedFor(m.GetTo(), group, m) }

// candidacyIsStored is the promise of a vote request.
func candidacyIsStored(group uint64, m *pb.Message) promise { return votedFor(m.GetFrom(), group, m) }

// entriesAreStored is the promise of an acknowledgement. A replica that defers its syncs may lack
// the entries, but must then know after its restart that it may have lost some.
func entriesAreStored(group uint64, m *pb.Message) promise {
	return func(dir *datadir.Dir, l *log.Log) error {
		return inTermOf(m, l.Group(group), func(*pb.HardState) error {
			last, err := l.Group(group).LastIndex()
			if err != nil || last >= m.GetIndex() || markedAsUnsynced(dir, group) {
				return err
			}
			return fmt.Errorf("an acknowledgement of entry %d of group %d, but the stored log ends at %d", m.GetIndex(), group, last)
		})
	}
}

// markedAsUnsynced reports whether a group has a line in the node's list of groups that defer their
// syncs.
func markedAsUnsynced(dir *datadir.Dir, group uint64) bool {
	text, err := durable.Read(dir.FS(), dir.FS().PathJoin(dir.Path(datadir.LogDir), "unsynced"), datadir.FileBytesMax)
	return err == nil && strings.Contains(string(text), fmt.Sprintf("\n%d ", group))
}
