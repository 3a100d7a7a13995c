package source

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// hashedLog is a log whose rolling hashes are all 0.
type hashedLog struct{ *endless }

func (l hashedLog) ReadLink(index, term, hash uint64, bytesMax int) (replication.LinkRead, error) {
	switch {
	case index > l.n:
		return replication.LinkRead{Status: replication.ReadAhead}, nil
	case hash != 0:
		return replication.LinkRead{Status: replication.ReadMismatch}, nil
	}
	return l.endless.ReadLink(index, term, hash, bytesMax)
}

func TestOnlyAPositionInTheLogIsAnAcknowledgement(t *testing.T) {
	for name, c := range map[string]struct {
		at       entry.Position
		counted  int
		diverged bool
	}{
		"in the log":              {at: entry.Position{Index: 5}, counted: 3},
		"of another history":      {at: entry.Position{Index: 5, Hash: 1}, diverged: true},
		"beyond a lagging node":   {at: entry.Position{Index: 7}},
		"beyond the commit index": {at: entry.Position{Index: 8}, diverged: true},
	} {
		r := newRig(t, 5, func(o *Options) { o.Logs[1] = hashedLog{newEndless(5)} })
		at := wire.Position{Group: 1, Position: c.at}
		beat := wire.Beat{Reader: "reader", Standby: "standby", Cluster: "source", Positions: []wire.Position{at}}
		r.post(wire.PathRead, "", wire.ReadRequest{Reader: "reader", After: at})
		r.post(wire.PathBeat, "", beat)
		beat.Prove = []uint64{1}
		var a wire.BeatAnswer
		err := wire.ReadJSON(r.post(wire.PathBeat, "", beat).Body, &a)
		counted := 0
		for _, n := range r.notes.list {
			counted += len(n.at)
		}
		if err != nil || counted != c.counted || a.Divergence.Found() != c.diverged {
			t.Errorf("a position %s was counted %d times, and answered with %+v, %v", name, counted, a.Divergence, err)
		}
	}
}

func TestAStreamCountsOnlyThePositionsThatItHasSent(t *testing.T) {
	s := sentEntries{last: 3}
	s.add(entry.Position{Index: 4, Hash: 40})
	s.add(entry.Position{Index: 5, Hash: 50})
	for _, c := range []struct {
		index, hash   uint64
		sent, foreign bool
	}{{3, 30, false, false}, {4, 40, true, false}, {4, 40, true, false}, {5, 51, false, true}, {6, 60, false, true}} {
		if sent, foreign := s.acknowledge(entry.Position{Index: c.index, Hash: c.hash}); sent != c.sent || foreign != c.foreign {
			t.Errorf("%+v: sent is %v, and foreign %v", c, sent, foreign)
		}
	}
}

// ledLog is a log with a given leader.
type ledLog struct {
	hashedLog
	leader uint64
}

func (l ledLog) Status() replication.Status {
	return replication.Status{Applied: l.n, Leader: l.leader}
}

// calledNotes belong to a node that reaches only node 2.
type calledNotes struct {
	noted
	called bool
}

func (n *calledNotes) Called(string)            { n.called = true }
func (*calledNotes) Reachable(node uint64) bool { return node == 2 }

func TestANodeThatReachesNoLeaderRecordsHeartbeatsThatItCannotCheck(t *testing.T) {
	for leader, want := range map[uint64]bool{0: true, 2: false, 3: true} {
		notes := new(calledNotes)
		r := newRig(t, 5, func(o *Options) {
			o.Logs[1] = ledLog{hashedLog{newEndless(5)}, leader}
			o.Notes = notes
		})
		ahead := []wire.Position{{Group: 1, Position: entry.Position{Index: 7}}}
		r.post(wire.PathBeat, "", wire.Beat{Reader: "reader", Standby: "standby", Cluster: "source", Positions: ahead})
		if notes.called != want {
			t.Errorf("with leader %d, the heartbeat is recorded: %v, want %v", leader, notes.called, want)
		}
	}
}
