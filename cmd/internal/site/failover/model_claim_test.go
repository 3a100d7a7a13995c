package failover

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// This model has a copy "R" of the primary "A", and the pair's record. At any step the pair may
// write the record, if that is still the pair's, and an operator may force a claim at R. A step of R
// is decided from any past record, and its write is a compare-and-swap.

// claimSeqMax limits the writes of the pair.
const claimSeqMax = 4

type claimWorld struct {
	records [claimSeqMax + 3]Record // by Seq
	seq     uint64
	state   State
	forced  bool
}

func (w claimWorld) record() Record { return w.records[w.seq] }

func (w claimWorld) site() Site {
	return Site{Cluster: "R", Generation: 1, Guards: []entry.Guard{{}}, HasWitness: true, State: w.state}
}

func (w claimWorld) written(r Record) claimWorld {
	if r.Seq == w.seq+1 {
		w.seq = r.Seq
		w.records[r.Seq] = r
	}
	return w
}

// stepsOfPair returns the states after the pair has protected, exposed or failed over.
func (w claimWorld) stepsOfPair() (next []claimWorld) {
	r := w.record()
	if r.Pair != "pair" || r.Seq >= claimSeqMax {
		return nil
	}
	r.Seq++
	toggled := Record{Pair: r.Pair, Seq: r.Seq, Generation: r.Generation, Active: r.Active, Guard: r.Guard + 1}
	if toggled.Protected() {
		toggled.Standby = "B"
	}
	next = append(next, w.written(toggled))
	if r.Protected() {
		next = append(next, w.written(Record{Pair: r.Pair, Seq: r.Seq, Generation: r.Generation + 1, Active: "B"}))
	}
	return next
}

// reviewed returns the state after R has acted on the record r.
func (w claimWorld) reviewed(r Record) claimWorld {
	s := w.site()
	switch a := Review(&s, &Node{}, r); a.Kind {
	case Save:
		w.state = a.State
	case Write:
		return w.written(a.Record)
	}
	return w
}

func (w claimWorld) steps() []claimWorld {
	next := w.stepsOfPair()
	for _, r := range w.records[min(1, w.seq) : w.seq+1] {
		next = append(next, w.reviewed(r))
	}
	if s := w.site(); s.Held() {
		w.state.Settings.Revision++
		s.Claim(&w.state)
		w.forced = true
		next = append(next, w)
	}
	return next
}

// violation returns the rule that the state breaks, or "".
func (w claimWorld) violation(doubt Doubt) string {
	s := w.site()
	serves := s.Contested(w.record()).Cause == ""
	settled := w.reviewed(w.record())
	settled = settled.reviewed(settled.record())
	r := settled.record()
	former := Site{Cluster: "B", State: State{Settings: Settings{Pair: "pair", Enabled: true}}}
	switch {
	case w.forced && !serves:
		return "a forced claim does not serve"
	case w.forced && (settled.state.Claims || r.Active != "R" || r.Pair != settled.state.Settings.Pair || !r.Valid()):
		return "a forced claim does not complete"
	case r.Active == "R" && w.records[1].Pair == "pair" && former.Contested(r).Cause != Displaced:
		return "the former pair's primary serves after a claim"
	case w.forced, !serves:
	case w.seq == 0 && doubt.Automatic:
		return "the copy of a protected pair trusts a missing record"
	case w.seq == 0:
	case doubt.Cause != Recovered, w.record().Active != "R":
		return "the copy serves while the record names another site"
	case w.records[w.seq-1].Active != "A" || w.records[w.seq-1].Protected():
		return "the copy has replaced a record without force, although the standby may have more messages"
	}
	return ""
}

func TestACopyServesOnlyByAClaimOrWhereNoOtherSiteCanBeActive(t *testing.T) {
	doubts := []Doubt{
		{Cause: Restored, Former: "A"}, {Cause: Restored, Former: "A", Automatic: true},
		{Cause: Recovered, Former: "A", Automatic: true}, {Cause: Founded},
	}
	for _, doubt := range doubts {
		t.Run(fmt.Sprintf("%+v", doubt), func(t *testing.T) {
			empty := claimWorld{state: State{Revision: 1, Doubt: doubt}}
			queue := []claimWorld{empty, empty.written(Record{Pair: "pair", Seq: 1, Active: "A"})}
			seen := map[claimWorld]bool{}
			for ; len(queue) > 0; queue = queue[1:] {
				w := queue[0]
				if seen[w] {
					continue
				}
				seen[w] = true
				if broken := w.violation(doubt); broken != "" {
					t.Fatalf("%s: %+v", broken, w)
				}
				queue = append(queue, w.steps()...)
			}
			t.Logf("%d states", len(seen))
		})
	}
}

func TestABidDoesNotOutlastAClaim(t *testing.T) {
	_, s := (&leaseWorld{now: modelNow}).sites()
	s.State.Seen = leaseRecord
	s.State.Bid = leaseRecord.Seq
	s.State.Settings.Pair += "/claim"
	exposed := Record{Pair: s.State.Settings.Pair, Seq: leaseRecord.Seq, Active: leaseRecord.Active, Guard: 2}
	n := Node{Known: exposed, Leads: 1, Changed: 1, Contact: modelNow}
	if a := Decide(&s, &n, modelNow); a.Kind != Save || a.State.Bid != 0 {
		t.Errorf("the standby %v", a)
	}
}
