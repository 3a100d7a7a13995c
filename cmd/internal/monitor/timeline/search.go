package timeline

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Request is a search with its scope.
type Request struct {
	api.MessageSearch
	Vhost string
	// Refs, if set, selects these messages. Their timelines may be incomplete.
	Refs []string
	// BodyBytes, if set, replaces the usual limit on the size of the result's bodies.
	BodyBytes int
	// MayRead restricts the search to some queues. It is nil for an administrator.
	MayRead func(queue string) bool
	// QueueExists says that the vhost has the searched queue at present.
	QueueExists bool
	// Progress is called about once a second, in the caller's goroutine. May be nil.
	Progress func(text string)
}

// Result is the answer to a Request.
type Result struct {
	api.MessageHistory
	// Records has each message's record with its whole body, by reference, if bodies were requested.
	Records map[string][]byte
	// Former has the last state of each of those messages in each of its queues. It is set only for
	// Request.Refs and Request.Destinations.
	Former map[string]map[string]api.FormerState
	// LeftOut has the references of the messages whose bodies did not fit into the result.
	LeftOut map[string]bool
	// Marks has the mark of each message that has a record, and Copies the messages that were
	// republished from others and have not been lost since. Both are set only for Request.Refs.
	Marks  map[string]string
	Copies map[string]bool
}

// search combines the jobs of all groups that have held a vhost.
type search struct {
	Request
	vhostID  string
	groups   []uint64 // sorted
	earliest int64    // nothing older is searched
	windowed bool     // earliest follows from history-hours
	backup   bool     // the source is a backup, so the cluster may lack the messages that wait at its end
	run      func(*job) (*report, error)

	result   Result
	readable map[string]bool
	trails   []*trail // the selected ones first
	selected int
	requests []event
	skipped  bool // a replay has left out entries
	hasQueue bool // a replay has met the searched queue, or cannot tell
}

// find runs the search. now is the end of the history.
func (s *search) find(now int64) (Result, error) {
	locs := map[uint64][]message.Loc{}
	named := map[ref]bool{}
	for _, text := range s.Refs {
		r, err := parseRef(text)
		if err != nil {
			return Result{}, err
		}
		if named[r] {
			return Result{}, fmt.Errorf("message %s is named twice", r)
		}
		named[r] = true
		locs[r.group] = append(locs[r.group], r.loc)
	}
	if after, err := parseRef(s.After); err == nil && !slices.Contains(s.groups, after.group) {
		return Result{}, fmt.Errorf("%s is not from a search of vhost '%s': begin again without --after", after, s.Vhost)
	}
	if s.Since > now {
		return Result{}, fmt.Errorf("the search begins at %s, but the history ends at %s", instant(s.Since), instant(now))
	}
	s.Limit = cmp.Or(len(s.Refs), s.Limit, MessagesDefault)
	s.readable = map[string]bool{}
	s.result = Result{MessageHistory: api.MessageHistory{
		Vhost: s.Vhost, Messages: []api.FoundMessage{}, Gaps: []string{}, Restricted: s.MayRead != nil,
		Conditions: conditionsOf(s.MessageSearch),
		From:       max(s.Since, s.earliest), Until: min(cmp.Or(s.Until, now), now),
	}}
	s.selectMessages(locs)
	if s.selected = len(s.trails); s.Refs == nil || s.Destinations {
		s.followHandovers()
	}
	s.findRequests()
	s.assemble()
	r := &s.result
	s.explainStart()
	if err := s.checkQueue(); err != nil {
		return Result{}, err
	}
	if (s.Since != 0 && s.Since < r.From) || r.Until < r.From {
		s.gap("the history begins at " + instant(r.From) + ": earlier events need a backup that began earlier")
		r.Until = max(r.Until, r.From)
	}
	r.Complete = len(r.Gaps) == 0 && r.Next == ""
	return *r, nil
}

// explainStart says why the search has not looked further back, unless the caller chose that time.
func (s *search) explainStart() {
	r := &s.result
	if s.Since >= r.From {
		r.LimitedBy = ""
	}
	r.Remedy = api.HistoryRemedy(r.LimitedBy)
	if len(r.Messages) == 0 {
		r.Hint = hintFor(&s.MessageSearch)
	}
}

// checkQueue returns an error if the searched queue has not existed in the searched time.
func (s *search) checkQueue() error {
	r := &s.result
	unknown := func() bool { return !s.hasQueue && len(r.Gaps) == 0 }
	if s.Queue == "" || s.QueueExists || s.After != "" || len(r.Messages) > 0 {
		return nil
	}
	for i := 0; s.skipped && unknown() && i < len(s.groups); i++ {
		j := s.watch(s.groups[i], r.From, s.Until)
		j.Queue = s.Queue
		s.hasQueue = !s.ask(j).QueueAbsent
	}
	if !unknown() {
		return nil
	}
	text := fmt.Sprintf("no queue '%s' in vhost '%s' between %s and %s: check its name",
		s.Queue, s.Vhost, instant(r.From), instant(r.Until))
	if r.Remedy != "" {
		text += ". The history begins there. " + r.Remedy
	}
	return api.NotFound{Err: errors.New(text)}
}

// watch returns a job that replays a time without selecting any message.
func (s *search) watch(group uint64, since, until int64) *job {
	j := s.job(group)
	j.Handovers = map[core.Handover]bool{{}: true} // no message has this one
	j.Since = since
	j.Until = until
	return j
}

// findRequests looks for the users who have asked for purges and deletions in a fragmented vhost, if
// the replay of the first fragment may have skipped their requests.
func (s *search) findRequests() {
	const timesAsked = 10
	var times []int64
	for _, t := range s.trails {
		for i := range t.Events {
			if e := &t.Events[i]; s.skipped && len(s.groups) > 1 && e.needsRequester() {
				times = append(times, e.Time)
			}
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	for _, at := range times[:min(len(times), timesAsked)] {
		for _, group := range s.groups {
			s.ask(s.watch(group, at-requestMillis, at+requestMillis))
		}
	}
}

func (s *search) gap(text string) {
	if !slices.Contains(s.result.Gaps, text) {
		s.result.Gaps = append(s.result.Gaps, text)
	}
}

func (s *search) job(group uint64) *job {
	return &job{Vhost: s.Vhost, VhostID: s.vhostID, Group: group, Events: min(eventsMax/s.Limit, eventsMax/100)}
}

// selectMessages asks one group after the other, until the result is full.
func (s *search) selectMessages(locs map[uint64][]message.Loc) {
	after, _ := parseRef(s.After) // an empty text gives the zero value
	room := cmp.Or(s.BodyBytes, bodyBytesMax)
	for _, group := range s.groups {
		if group < after.group || (s.Refs != nil && locs[group] == nil) {
			continue
		}
		j := s.job(group)
		j.MessageSearch = s.MessageSearch
		j.Since = max(s.Since, s.earliest)
		j.Limit -= len(s.trails)
		j.Locs = slices.Sorted(slices.Values(locs[group]))
		j.Restricted = s.MayRead != nil
		j.BodyBytes = room
		if group == after.group {
			j.Above = after.loc
		}
		r := s.ask(j)
		s.hasQueue = s.hasQueue || !r.QueueAbsent
		if r.From > s.result.From {
			s.result.From = r.From
			s.result.LimitedBy = r.Cause
		} else if r.Earlier && s.windowed && s.result.From == s.earliest {
			s.result.LimitedBy = api.HistoryCutByHours
		}
		s.trails = append(s.trails, r.Trails...)
		for _, t := range r.Trails {
			room -= len(t.Record)
		}
		if r.More {
			s.result.Next = s.trails[len(s.trails)-1].Head.Ref
			return
		}
	}
}

// ask runs a job, and repeats it until the caller's permission is known for each queue with a
// match.
func (s *search) ask(j *job) *report {
	for {
		j.Readable = maps.Clone(s.readable)
		r, err := s.run(j)
		if err != nil {
			r = &report{Gaps: []string{fmt.Sprintf("group %d: not searched: %v", j.Group, err)}}
		}
		for _, queue := range r.Unchecked {
			s.mayRead(queue)
		}
		if len(r.Unchecked) == 0 {
			for _, text := range r.Gaps {
				s.gap(text)
			}
			s.requests = append(s.requests, r.Requests...)
			s.skipped = s.skipped || r.Skipped
			return r
		}
		j.Final = !r.Stopped && len(r.Unchecked) < rememberedMax
	}
}

func (s *search) mayRead(queue string) bool {
	if _, checked := s.readable[queue]; !checked {
		s.readable[queue] = s.MayRead(queue)
	}
	return s.readable[queue]
}

// byHandover returns the trails that have each handover. A handover with one trail lacks its other
// side.
func (s *search) byHandover() map[core.Handover][]*trail {
	sides := map[core.Handover][]*trail{}
	for _, t := range s.trails {
		for h := range t.Handovers {
			sides[h] = append(sides[h], t)
		}
	}
	return sides
}

// followHandovers adds the parts of the selected messages' lives in other groups.
func (s *search) followHandovers() {
	asked := map[core.Handover]bool{}
	known := map[string]bool{}
	for _, t := range s.trails {
		known[t.Head.Ref] = true
	}
	for len(s.trails) < s.selected+4*MessagesMax {
		open := map[core.Handover]bool{}
		concerned := map[uint64]bool{} // group 0 stands for all
		for h, sides := range s.byHandover() {
			if len(sides) == 1 && !asked[h] {
				open[h] = true
				concerned[h.From] = true
				concerned[h.To] = true
			}
		}
		maps.Copy(asked, open)
		if len(open) == 0 {
			return
		}
		for _, group := range s.groups {
			if !concerned[group] && !concerned[0] {
				continue
			}
			j := s.job(group)
			j.Handovers = open
			j.Destinations = s.Destinations
			j.ID = s.ID // the copies have the same ids, by which the replay can skip
			j.CorrelationID = s.CorrelationID
			j.Since = s.earliest
			j.Limit = 2 * MessagesMax
			for _, t := range s.ask(j).Trails {
				if !known[t.Head.Ref] {
					known[t.Head.Ref] = true
					s.trails = append(s.trails, t)
				}
			}
		}
	}
}
