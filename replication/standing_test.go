package replication

import (
	"flag"
	"fmt"
	"math/bits"
	"slices"
	"testing"
)

var (
	modelTerms   = flag.Uint("model-terms", 2, "the terms in the search of three replicas, at most 4")
	modelEntries = flag.Uint("model-entries", 1, "the entries of a log in that search, at most 3")
)

const (
	losesAll = iota
	losesEntries
	losesRecentState
)

// modelFault is a way in which B loses state, with the evidence that the guarantees assume for it.
type modelFault struct {
	name      string
	loses     int
	stage     modelStage // at the restart
	noLog     bool       // B lacks even the first membership
	onlyVoter bool
	formation uint8

	needs rule // the rules whose need this fault shows

	afterCommit bool                       // the group has committed an entry before
	reminds     func(sender modelLog) bool // a node with this log has seen the data that B has lost
}

func everyPeer(modelLog) bool       { return true }
func peersWithData(l modelLog) bool { return l.length() > 0 }

var modelFaults = []modelFault{
	{
		name: "an older or empty copy that is marked as lost", loses: losesRecentState, stage: inAmnesia,
		needs: voteNeedsFloor | candidateReachesFloor | voteInNewTerm | entriesNeedFloor | entriesInNewTerm,
	},
	{
		name: "an older copy that the peers have seen further on", loses: losesRecentState, stage: unaware, reminds: everyPeer,
		needs: answersNeedRecovery,
	},
	{name: "a loss of power", loses: losesEntries, stage: inDoubt, needs: campaignNeedsRecovery},
	{name: "erased entries, reachable peers", loses: losesEntries, stage: inSurvey, needs: electionAwaitsSurvey | candidateLeadsSurvey},
	{
		name: "an older copy that nobody has seen further on, reachable peers", loses: losesRecentState, stage: inSurvey,
		needs: voteAfterSurveyedTerm | campaignAfterSurveyedTerm | entriesAwaitSurvey | entriesInSurveyedTerm,
	},
	{name: "the emptied volume of a node that has joined", stage: unaware, noLog: true, reminds: peersWithData, needs: voteNeedsLog},
	{
		name: "the emptied volume of a founder", stage: unaware, formation: formationDelayed,
		afterCommit: true, reminds: peersWithData,
		needs: foundingNeedsConsent | noSecondFounding,
	},
	{
		name: "a copy from before the group grew", stage: unaware, onlyVoter: true, afterCommit: true, reminds: everyPeer,
		needs: onlyVoterAwaitsPeers | onlyVoterNeedsRecovery,
	},
}

// search visits all states, and returns the shortest way to a violation, or "". It counts the states of each stage.
func (m model) search() (failure string, states [recovered + 1]int) {
	type visit struct {
		state modelState
		node  uint8
		from  int32
		did   string
	}
	queue, at := []visit{{}}, 0
	seen := map[modelState]bool{{}: true}
	m.floors = map[[3]modelAnswer]modelAnswer{}
	m.yield = func(s modelState, node int, did string) {
		if s != queue[at].state && !seen[s] && !seen[s.mirrored()] {
			seen[s] = true
			queue = append(queue, visit{s, uint8(node), int32(at), did})
		}
	}
	for ; at < len(queue); at++ {
		s := queue[at].state
		states[s.stage]++
		if failure = s.violation(); failure != "" {
			for v := queue[at]; v.did != ""; v = queue[v.from] {
				failure = fmt.Sprintf("%c %s (term %d); %s", "BAC"[v.node], v.did, v.state.nodes[v.node].term, failure)
			}
			return m.name + ": " + failure, states
		}
		m.successors(s)
	}
	return "", states
}

// mirrored swaps A and C, which follow the same rules.
func (s modelState) mirrored() modelState {
	s.nodes[nodeA], s.nodes[nodeC] = s.nodes[nodeC], s.nodes[nodeA]
	s.answers[0], s.answers[1] = s.answers[1], s.answers[0]
	return s
}

func TestNoStateOfThreeReplicasHasTwoLeadersOrALostCommit(t *testing.T) {
	for _, fault := range modelFaults {
		failure, states := model{modelFault: fault, terms: uint8(*modelTerms), entries: uint8(*modelEntries)}.search()
		t.Logf("%s: the stages have %v states", fault.name, states)
		if failure != "" {
			t.Error(failure)
		} else if states[recovered] == 0 {
			t.Errorf("%s: B never recovers", fault.name)
		}
	}
}

func TestEachRuleOfStandingIsNeeded(t *testing.T) {
	for r := rule(1); r < rulesEnd; r <<= 1 {
		failure := ""
		if i := slices.IndexFunc(modelFaults, func(f modelFault) bool { return f.needs&r != 0 }); i >= 0 {
			failure, _ = model{modelFault: modelFaults[i], terms: 2, entries: 1, without: r}.search()
		}
		t.Logf("without rule %d, %s", bits.Len(uint(r)), failure)
		if failure == "" {
			t.Errorf("the search finds no failure without rule %d", bits.Len(uint(r)))
		}
	}
}

// The guarantees list this fault as undetectable. B and the node that it reaches have the same state as after a harmless
// restart. A rule against it would keep two of three nodes from serving.
func TestALossWithoutEvidenceCanBreakRaft(t *testing.T) {
	fault := modelFault{name: "an older copy whose survey ends without an answer", loses: losesRecentState, stage: recovered}
	failure, _ := model{modelFault: fault, terms: 2, entries: 1}.search()
	t.Log(failure)
	if failure == "" {
		t.Error("the search finds no failure")
	}
}
