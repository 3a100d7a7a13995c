package timeline

import (
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Only the incident of a publish names the publisher. A search that selects by a later incident must
// remember the publishes that match.

// publishesKept is the number of matching messages that may wait at a time.
const publishesKept = 1 << 20

// locSet is a set of messages, which forgets those that the state no longer holds.
type locSet struct {
	sorted  []message.Loc
	pruneAt int
	full    bool // a message was left out
}

func (s *locSet) has(loc message.Loc) bool {
	_, has := slices.BinarySearch(s.sorted, loc)
	return has
}

func (s *locSet) add(m *core.Machine, loc message.Loc) {
	s.pruneAt--
	if s.pruneAt < 0 {
		s.sorted = slices.DeleteFunc(s.sorted, func(old message.Loc) bool {
			references, _ := m.Live(old.Index(), old.Index()+1)
			return references == 0
		})
		s.pruneAt = max(len(s.sorted), 1024)
	}
	if at, has := slices.BinarySearch(s.sorted, loc); len(s.sorted) >= publishesKept {
		s.full = true
	} else if !has {
		s.sorted = slices.Insert(s.sorted, at, loc)
	}
}

// publishers is the state of a search by publisher or client id.
type publishers struct {
	named    locSet // published by job.Publisher
	ofClient locSet // published by job.ClientID
	arrived  locSet // published in another group
	unknown  int    // incidents that would match if the publisher did
}

// isPublisher reports whether a publish is from job.Publisher. A restricted search does not show the
// ids of sessions, and so does not select by them.
func (p *pass) isPublisher(x *core.Incident) bool {
	by := &x.Publisher
	bySession := by.Session == p.Publisher || x.ClientID == p.Publisher
	return by.User == p.Publisher || by.Connection == p.Publisher || (bySession && !p.Restricted)
}

func (p *pass) notePublisher(x *core.Incident) {
	switch {
	case p.Publisher == "" && p.ClientID == "":
	case x.Kind == core.IncidentArrived:
		p.publishers.arrived.add(p.m, x.Loc)
	case x.Kind == core.IncidentPublished:
		if p.Publisher != "" && p.isPublisher(x) {
			p.publishers.named.add(p.m, x.Loc)
		}
		if p.ClientID != "" && x.ClientID == p.ClientID {
			p.publishers.ofClient.add(p.m, x.Loc)
		}
	}
}

// hasClient reports whether an incident meets the conditions on the publisher and the client id.
func (p *pass) hasClient(x *core.Incident) bool {
	of := &p.publishers
	byPublisher := p.Publisher == "" || of.named.has(x.Loc) || (x.Kind == core.IncidentPublished && p.isPublisher(x))
	byClient := p.ClientID == "" || x.ClientID == p.ClientID || of.ofClient.has(x.Loc)
	// Without an outcome, a message from another group is selected there.
	unseen := x.Loc.Index() <= p.first || (p.outcomes != 0 && of.arrived.has(x.Loc))
	if !byPublisher && x.Kind != core.IncidentPublished && unseen && (!p.Restricted || p.Readable[x.Queue]) && p.hasContent(x) {
		of.unknown++
	}
	return byPublisher && byClient
}

// reportPublishers names the messages whose publisher could not be compared.
func (p *pass) reportPublishers() {
	of := &p.publishers
	if of.unknown > 0 {
		p.gap("the publisher of some messages is unknown, because they were published before the searched time or in another group")
	}
	if of.named.full || of.ofClient.full || of.arrived.full {
		p.gap("more than %d messages of the publisher waited at a time, and the later ones may be missing: add a condition", publishesKept)
	}
}
