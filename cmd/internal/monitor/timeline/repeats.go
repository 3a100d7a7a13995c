package timeline

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// The command that republishes a message has a mark as its deduplication id. The state machine
// ignores that id, because the session has no name, and no client can set it in such a session. The
// log thereby records what was republished, in the same entry as the copy.

const markPrefix = "\x00republished "

// Mark returns the mark with which to republish a message, from its reference and its record.
func Mark(ref string, record []byte) string {
	return fmt.Sprintf("%s%.50s %08x", markPrefix, ref, keyOf(record))
}

// isCopy reports whether an incident is the publish of a republished message.
func isCopy(x *core.Incident) bool {
	return x.Kind == core.IncidentPublished && x.Publisher.Session == "" && bytes.HasPrefix(x.DedupID, []byte(markPrefix))
}

// Copy is a republished message that the broker has accepted.
type Copy struct {
	Mark       string
	Queue      string // the first that it reached; "" if it was delayed
	Connection string // that published it
}

// noteMark records the copies with a wanted mark.
func (p *pass) noteMark(x *core.Incident) {
	if isCopy(x) && p.Marks[string(x.DedupID)] {
		p.marking[x.Loc] = Copy{Mark: string(x.DedupID), Connection: x.Publisher.Connection}
		return
	}
	c, known := p.marking[x.Loc]
	if known && (x.Kind == core.IncidentEnqueued || x.Kind == core.IncidentDelayed || x.Kind == core.IncidentDuplicate) {
		c.Queue = x.Queue
		p.Copies = append(p.Copies, c)
		p.Marked = append(p.Marked, c.Mark)
	}
	delete(p.marking, x.Loc)
	p.plan.finish(x.Loc)
}

// noteCopy keeps track of the messages to republish that are copies themselves, until they are lost.
func (p *pass) noteCopy(x *core.Incident) {
	switch x.Kind {
	case core.IncidentPublished:
		if _, listed := slices.BinarySearch(p.Locs, x.Loc); listed && isCopy(x) {
			p.copies[x.Loc] = true
		}
	case core.IncidentExpired, core.IncidentDropped, core.IncidentRejected, core.IncidentPurged, core.IncidentDeleted:
		delete(p.copies, x.Loc)
	default:
	}
}

// origin returns the reference that a message has in the cluster at which it was published. A
// standby's entries have other indexes, and wrap the primary's.
func (p *pass) origin(loc message.Loc) ref {
	const wrapperBytes = 256
	head, err := p.read(message.NewLoc(loc.Index(), 0), uint32(min(loc.Offset(), wrapperBytes)))
	if err != nil {
		return ref{p.Group, loc}
	}
	if x, err := entry.ReadReplay(head); err == nil {
		loc = message.NewLoc(x.Position.Index, loc.Offset()-(len(head)-len(x.Inner)))
	}
	return ref{p.Group, loc}
}

// marked returns the copies with one of the marks, by mark.
func (s *search) marked(marks map[string]bool) (map[string][]Copy, error) {
	s.Limit = 1
	found := map[string][]Copy{}
	for _, group := range s.groups {
		j := s.job(group)
		j.Marks = marks
		r, err := s.run(j)
		if err == nil && r.Stopped {
			err = errors.New(strings.Join(r.Gaps, "; "))
		}
		if err != nil {
			return nil, fmt.Errorf("cannot find out which messages were republished before: %w", err)
		}
		for _, c := range r.Copies {
			found[c.Mark] = append(found[c.Mark], c)
		}
	}
	return found, nil
}
