package timeline

import (
	"cmp"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Each queue has its own copy of a message, and each copy has its own end. This file finds the queues to
// which a message is to return, and how it last was in them.

const (
	// lostKinds end a copy that was neither consumed nor passed on to another queue.
	lostKinds kindSet = 1<<core.IncidentUnroutable | 1<<core.IncidentRefused | 1<<core.IncidentRejected |
		1<<core.IncidentExpired | 1<<core.IncidentDropped | 1<<core.IncidentPurged | 1<<core.IncidentDeleted
	// heldKinds leave a copy in the broker.
	heldKinds kindSet = 1<<core.IncidentDelayed | 1<<core.IncidentEnqueued | 1<<core.IncidentDelivered | 1<<core.IncidentRequeued |
		1<<core.IncidentArrived | 1<<core.IncidentWaiting | 1<<core.IncidentUnacknowledged | 1<<core.IncidentPending
	// agingKinds leave a copy its remaining lifetime. An expired or consumed one gets a new one.
	agingKinds kindSet = 1<<core.IncidentPurged | 1<<core.IncidentDeleted | 1<<core.IncidentWaiting
)

// place is the latest stay of a message in one queue, or else its way outside of queues.
type place struct {
	Kinds    kindSet // of all incidents of the stay
	Last     core.IncidentKind
	Time     int64 // of the last incident
	ClientID string
	Former   api.FormerState

	queueID uint32
	extra   *core.Extra
}

// notePlace records an incident of the current message.
func (p *pass) notePlace(x *core.Incident) {
	t := p.current
	queue := t.queueOf(x)
	if queue == "" && x.Private { // a delivery from an unknown queue; it must not count as one that has reached none
		return
	}
	if t.Places == nil {
		t.Places = map[string]*place{}
	}
	if t.Places[queue] == nil || x.Kind == core.IncidentEnqueued {
		t.Places[queue] = &place{}
	}
	at := t.Places[queue]
	at.Kinds |= 1 << x.Kind
	at.Last = x.Kind
	at.Time = p.m.Stamp()
	at.ClientID = x.ClientID
	at.queueID = cmp.Or(x.QueueID, at.queueID)
	if x.Kind == core.IncidentDeadLettered {
		t.letterFrom = queue
	} else if x.Queue != "" && x.Kind >= core.IncidentEnqueued {
		at.extra, at.Former.Lifetime = p.m.ObservedCopy()
	}
	if !agingKinds.has(x.Kind) {
		at.Former.Lifetime = 0
	}
}

// queueOf returns the queue whose copy an incident concerns, or "". The incidents of an unroutable dead
// letter, and of a delivery from a deleted queue, do not name it.
func (t *trail) queueOf(x *core.Incident) string {
	switch {
	case x.Queue != "":
	case x.Kind == core.IncidentUnroutable:
		return t.letterFrom
	case x.QueueID != 0:
		for queue, at := range t.Places {
			if at.queueID == x.QueueID {
				return queue
			}
		}
	}
	return x.Queue
}

// renderFormer completes the message's former states from its record.
func (t *trail) renderFormer(published message.Record) {
	for at := range maps.Values(t.Places) {
		if r := published; at.extra != nil {
			core.Render(&r, at.extra)
			at.Former.Shown = &api.ShownHead{Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties}
		}
	}
}

// destinations returns the queues to which republishing returns a message, given its trails. The name
// "" stands for its exchange.
func (s *search) destinations(parts []*trail) []string {
	var all, ofClient []string
	routed := false
	for _, t := range parts {
		for queue, at := range t.Places {
			routed = routed || queue != ""
			if s.takesBack(queue, at) {
				all = append(all, queue)
				if s.ClientID != "" && at.ClientID == s.ClientID {
					ofClient = append(ofClient, queue)
				}
			}
		}
	}
	if ofClient != nil {
		all = ofClient
	}
	// The exchange would also give a routed message to the queues that have not lost it.
	all = slices.DeleteFunc(all, func(queue string) bool { return routed && queue == "" })
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// takesBack reports whether a place meets the search's conditions, and lacks the message.
func (s *search) takesBack(queue string, at *place) bool {
	outcomes, _ := parseOutcomes(s.Outcome) // the search was validated
	switch {
	case s.Queue != "" && queue != s.Queue, outcomes != 0 && outcomes&at.Kinds == 0:
		return false
	case heldKinds.has(at.Last):
		return s.backup
	case queue == "" && at.Last == core.IncidentDropped: // its publisher has rolled it back
		return false
	case outcomes == 0:
		return lostKinds.has(at.Last)
	}
	inTime := at.Time >= s.Since && (s.Until == 0 || at.Time <= s.Until)
	return inTime && (lostKinds | outcomes).has(at.Last)
}
