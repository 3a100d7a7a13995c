package timeline

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// assemble joins the trails of each selected message into one timeline.
func (s *search) assemble() {
	sides := s.byHandover()
	used := map[*trail]bool{}
	s.result.Records = map[string][]byte{}
	s.result.Former = map[string]map[string]api.FormerState{}
	s.result.LeftOut = map[string]bool{}
	s.result.Marks = map[string]string{}
	s.result.Copies = map[string]bool{}
	for _, first := range s.trails[:s.selected] {
		s.keepContent(first)
		if used[first] {
			continue
		}
		used[first] = true
		parts := []*trail{first}
		loose := false
		for i := 0; i < len(parts); i++ {
			for h := range parts[i].Handovers {
				loose = loose || len(sides[h]) == 1
				for _, other := range sides[h] {
					if !used[other] {
						used[other] = true
						parts = append(parts, other)
					}
				}
			}
		}
		found := s.join(parts)
		if loose {
			found.Notes = append(found.Notes, "its events in another Raft group may be missing")
		}
		// A permission is for a queue's name. It must not reach what an earlier reader, or an earlier
		// queue of that name, has had.
		if s.MayRead != nil && s.Bodies && len(found.Now) == 0 {
			found.Notes = append(found.Notes, "only an administrator can read the content of a message that has left its queue")
			delete(s.result.Records, found.Ref)
		}
		s.result.Messages = append(s.result.Messages, found)
	}
}

// keepContent adds the record of a selected message to the result, with what a republishing needs.
func (s *search) keepContent(t *trail) {
	r, ref := &s.result, t.Head.Ref
	r.LeftOut[ref] = slices.Contains(t.Head.Notes, noteNoRoom)
	if t.Record == nil {
		return
	}
	r.Records[ref] = t.Record
	r.Former[ref] = map[string]api.FormerState{}
	for queue, at := range t.Places {
		r.Former[ref][queue] = at.Former
	}
	if s.Refs != nil {
		r.Marks[ref] = Mark(cmp.Or(t.Origin, ref), t.Record)
		r.Copies[ref] = t.Copy
	}
}

// rank orders the trails of a message: first the one that begins with the publish, and then by
// their first events.
func (t *trail) rank() int64 {
	if len(t.Events) == 0 || t.Events[0].Kind != kindNames[core.IncidentArrived] {
		return 0
	}
	return t.Events[0].Time
}

// join merges the trails of one message, of which the first was selected.
func (s *search) join(parts []*trail) api.FoundMessage {
	found := parts[0].Head
	found.Notes = append([]string{}, found.Notes...)
	slices.SortStableFunc(parts, func(a, b *trail) int { return cmp.Compare(a.rank(), b.rank()) })
	var events, now []event
	omitted := 0
	for _, t := range parts {
		events = append(events, t.Events...)
		now = append(now, t.Now...)
		omitted += t.Omitted
	}
	if len(events) == 0 || events[0].Kind != kindNames[core.IncidentPublished] {
		found.Notes = append(found.Notes, "it was published before the history begins")
	}
	if omitted > 0 {
		found.Notes = append(found.Notes, fmt.Sprintf("%d events in the middle are left out", omitted))
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.Time, b.Time) })
	found.Events = s.visible(events)
	found.Now = s.visible(now)
	found.Destinations = s.destinations(parts)
	return found
}

// visible returns the events that the caller may see.
func (s *search) visible(events []event) []api.MessageEvent {
	list := []api.MessageEvent{}
	for _, e := range events {
		if s.MayRead != nil {
			if e.Private || (e.Queue == "" && e.Kind != kindNames[core.IncidentPublished]) || (e.Queue != "" && !s.mayRead(e.Queue)) {
				continue
			}
			e.Session = ""
			e.Client = ""
		}
		if e.needsRequester() {
			e.User = s.requester(&e)
		}
		list = append(list, e.MessageEvent)
	}
	return list
}

func (e *event) needsRequester() bool {
	return e.User == "" && (e.Kind == kindNames[core.IncidentPurged] || e.Kind == kindNames[core.IncidentDeleted])
}

// requestMillis is how far apart a request in the first fragment and its copy in another may be.
const requestMillis = 2000

// requester returns the user who asked the first fragment for a purge or deletion that another
// fragment has copied. It returns "" unless exactly one user has asked at about that time.
func (s *search) requester(e *event) (user string) {
	for i := range s.requests {
		r := &s.requests[i]
		if max(r.Time-e.Time, e.Time-r.Time) > requestMillis || r.Kind != e.Kind || r.Queue != e.Queue {
			continue
		}
		if user != "" && user != r.User {
			return ""
		}
		user = r.User
	}
	return user
}
