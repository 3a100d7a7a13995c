package replication

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestAnEntryIsRelaxedOnlyIfNothingInOrBeforeItIsAPromise(t *testing.T) {
	for name, change := range map[string]func(*Group){
		"":                           func(*Group) {},
		"the state machine objects":  func(g *Group) { g.last.relaxesNow = false },
		"a promise is not applied":   func(g *Group) { g.lead.entries++ },
		"it has a control command":   func(g *Group) { g.lead.control = slices.Grow(g.lead.control, 1)[:1] },
		"a batch is a promise":       func(g *Group) { g.lead.pending[1].relaxed = false },
		"the codec cannot encode it": func(g *Group) { g.env.opts.Codec.AppendRelaxedHeader = nil },
	} {
		g, _ := bare(1)
		g.env.opts.Codec.AppendHeader = func([]byte, int64) []byte { return []byte("synced") }
		g.env.opts.Codec.AppendRelaxedHeader = func([]byte, int64) []byte { return []byte("relaxed") }
		g.last.relaxesNow = true
		g.lead = &leadership{pending: make([]arrival, 3)}
		g.lead.pending[0].relaxed, g.lead.pending[1].relaxed = true, true
		change(g)
		if got := string(g.appendHeader(nil, 1, 2)); (got == "relaxed") != (name == "") {
			t.Errorf("%q: the entry is %s", name, got)
		}
	}
}

func TestAReplicaSyncsAnEntryFirstUnlessItsClassAllowsOtherwise(t *testing.T) {
	for _, c := range []struct{ unsynced, memory, relaxed, members, syncs bool }{
		{memory: true, relaxed: true, syncs: true},
		{unsynced: true, syncs: true},
		{unsynced: true, relaxed: true},
		{unsynced: true, memory: true},
		{unsynced: true, memory: true, members: true, syncs: true},
	} {
		g, _ := bare(1)
		g.syncing.unsynced, g.syncing.memory = c.unsynced, c.memory
		g.env.opts.Codec.IsRelaxed = func([]byte) bool { return c.relaxed }
		e := &pb.Entry{}
		if c.members {
			e.Type = pb.EntryConfChangeV2.Enum()
		}
		if g.needsSync(e) != c.syncs {
			t.Errorf("%+v: the opposite holds", c)
		}
	}
}

func TestANewLeaderReportsALossUnlessItsVotesOrAHandoverExcludeIt(t *testing.T) {
	const term = 5
	for name, c := range map[string]struct {
		watch         lossWatch
		vote          []byte // the doubt that a vote states
		suspect, lost bool
	}{
		"no doubt":                      {vote: []byte{0}},
		"a doubt":                       {watch: lossWatch{applied: 4}, vote: []byte{4}, lost: true},
		"a doubt that was reported":     {watch: lossWatch{applied: 4}, vote: []byte{3}},
		"a handover":                    {watch: lossWatch{applied: 4, handedOver: 4}, vote: []byte{4}},
		"an older handover":             {watch: lossWatch{applied: 3, handedOver: 3}, vote: []byte{4}, lost: true},
		"a handover before its report":  {watch: lossWatch{applied: 3, handedOver: 4}, vote: []byte{4}, lost: true},
		"a handover among lossy voters": {watch: lossWatch{applied: 4, handedOver: 4}, vote: []byte{4}, suspect: true, lost: true},
	} {
		g, _ := bare(1)
		g.term = term
		g.loss = c.watch
		if c.suspect {
			g.suspects = []uint64{2, 3}
		}
		g.loss.takeVote(&pb.Message{Term: &g.term, Context: c.vote})
		if g.mayHaveLost() != c.lost {
			t.Errorf("%s: the opposite holds", name)
		}
	}
}
