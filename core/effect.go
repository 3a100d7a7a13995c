package core

import (
	"github.com/understudy-mq/understudy/core/entry"
)

// answersNode reports whether an effect without a session is only for the node e.Node.
func answersNode(e *Effect) bool {
	return e.Command == entry.KindAttach || e.Kind == EffectTopology || e.Kind == EffectSynced
}

// Effects gathers the effects of a run of entries.
type Effects struct {
	// Node limits what is gathered to sessions attached at that node; 0 gathers all (tests).
	Node uint64
	// Voters, if not nil, also collects the effects for every node that is not listed, because those
	// nodes may have no replica. The type Feeds separates their effects from this node's.
	Voters []uint64
	List   []Effect
	// Linked is set if List has an EffectLink, which saves searching for that rare kind. It is also
	// set with a new Summary, and when the store has replaced the state machine.
	Linked bool
	// Unread says that there are dead letters whose records are to be read: View.Unread.
	Unread bool
	// Steps are the trace steps that this node must report. StepsOver counts those dropped beyond
	// stepsMax.
	Steps     []*Step
	StepsOver uint64

	// Watcher says which events and firehose messages to collect; nil means none. Rebound is set if
	// the bindings of an event exchange or a log exchange may have changed.
	Watcher Watcher
	Events  []Event
	Taps    []Tap
	Rebound bool

	// Grown has the streams with new messages that this node reads without having a replica.
	Grown []StreamEnd

	begun    int  // the place in List at which the last entry's effects begin, if Feeds is used
	foreign  bool // the last entry may have added something for another node
	outdated bool // the last entry may have changed the Summary
}
