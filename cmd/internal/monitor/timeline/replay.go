package timeline

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// job is the part of a search that concerns one group. Jobs and reports travel between nodes as
// gob.
type job struct {
	api.MessageSearch
	Vhost, VhostID string
	Group          uint64
	Above          message.Loc            // only later messages are selected
	Locs           []message.Loc          // if set, only these messages are selected; sorted
	Handovers      map[core.Handover]bool // if set, replaces all other conditions
	Marks          map[string]bool        // if set, the job only finds out which of these the log has
	// Restricted selects only by incidents in the queues that are true in Readable.
	Restricted bool
	Readable   map[string]bool
	// Final ignores the queues that Readable does not list. Their matches are newer than the search.
	Final     bool
	Events    int           // the most events of one message
	BodyBytes int           // no further body is read after this many bytes
	Time      time.Duration // the replay stops after this long
	ReturnTo  string        // the queue for trail.Former; only 0.7.0 sets it
}

// republishes reports whether a job prepares a republishing. A node of 0.7.0 would not report the queues.
func (j *job) republishes() bool { return j.Destinations || j.Locs != nil || j.Marks != nil }

// report is the result of a job.
type report struct {
	Trails    []*trail // by location
	More      bool     // further messages match
	From      int64    // the source has all entries from this time on
	Stopped   bool     // the replay has not reached the end
	Gaps      []string
	Unchecked []string // queues with matches that job.Readable does not list
	Requests  []event  // purges and deletions in the first fragment

	Copies      []Copy   // those with one of job.Marks
	Marked      []string // their marks, for 0.7.0
	Skipped     bool     // some entries were not replayed, so Requests and QueueAbsent say nothing about them
	QueueAbsent bool     // job.Queue did not exist
	Earlier     bool     // the group had entries before the searched time
	Cause       string   // why the source has no entries before From; see api.HistoryRemedy
}

// trail is the life of a message in one group.
type trail struct {
	Head        api.FoundMessage // without events
	Loc         message.Loc
	Events, Now []event
	Omitted     int
	Handovers   map[core.Handover]bool
	Record      []byte            // with the whole body; only if bodies were requested
	Origin      string            // the reference in the cluster at which it was published; only for job.Locs
	Copy        bool              // it was republished from another, and has not been lost since; only for job.Locs
	Former      api.FormerState   // only for job.ReturnTo
	Places      map[string]*place // by queue; only if the job republishes

	content    core.Content
	letterFrom string // the last queue that has dead-lettered it
}

type event struct {
	api.MessageEvent
	Private bool // see core.Incident
}

// source has saved states of one group, and the log after them.
type source interface {
	// replay passes a state and all later entries to p. It chooses the newest state from before the
	// time and the entry, or else the oldest.
	replay(p *pass, stamp int64, index uint64) error
	content(loc message.Loc, size uint32) ([]byte, error)
}

// errFinished ends a replay whose remaining entries cannot change the result.
var errFinished = errors.New("the search needs no later entry")

// pass is one replay of a group.
type pass struct {
	*job
	report
	selection
	source source
	pace   *pacer
	plan   *plan // nil if every message is a candidate

	m           *core.Machine
	effects     core.Effects
	index       uint64 // of the current entry
	data        []byte
	first, last uint64 // the entries to replay, for the progress
	surveyed    bool   // the messages that existed at the start of the searched time have been examined
	ending      bool   // the final states are being reported
}

// run carries out a job. A message that is selected after its publish needs a second replay for its
// earlier events.
func run(j *job, from source, pace *pacer) *report {
	p := &pass{job: j, source: from, pace: pace, selection: newSelection(j)}
	p.QueueAbsent = j.Queue != ""
	if j.Locs != nil {
		p.plan = planOf(j.Locs)
	}
	p.play(math.MaxUint64)
	if p.late && !p.Stopped && len(p.Unchecked) == 0 {
		pace.release()
		again := &pass{job: j, source: from, pace: pace, selection: selection{closed: true}, plan: &plan{}}
		for _, t := range p.Trails {
			again.Trails = append(again.Trails, &trail{Loc: t.Loc, Places: t.Places, content: t.content}) // only p surveys the start
			again.plan.spans = append(again.plan.spans, span{from: t.Loc, to: t.Loc})
		}
		again.play(p.Trails[0].Loc.Index())
		if again.Stopped {
			p.Gaps = append(p.Gaps, again.Gaps...)
		} else {
			p.Trails = again.Trails
		}
	}
	if p.unreadable > 0 && !p.Stopped {
		p.gap("%d older messages could not be compared, because their content has left the history", p.unreadable)
	}
	p.reportPublishers()
	p.describeAll()
	return new(p.report) // a copy, which does not keep the state machine alive
}

func (p *pass) describeAll() {
	room := p.BodyBytes
	for _, t := range p.Trails {
		if err := p.describe(t, p.Bodies && room > 0); err != nil {
			t.Head.Notes = append(t.Head.Notes, "its content is not in the history")
		} else if p.Bodies && room <= 0 {
			t.Head.Notes = append(t.Head.Notes, noteNoRoom)
		}
		if p.Locs != nil && t.Record != nil {
			t.Origin = p.origin(t.Loc).String()
			t.Copy = p.copies[t.Loc]
		}
		if at := t.Places[p.ReturnTo]; at != nil {
			t.Former = at.Former
		}
		room -= len(t.Record)
	}
	if p.pace.err != nil && !p.Stopped {
		p.Stopped = true
		p.gap("the search stopped while it read the messages: %v", p.pace.err)
	}
}

const noteNoRoom = "its body is left out, because the result has reached its limit of bytes: search for fewer messages"

func (p *pass) gap(format string, args ...any) {
	p.Gaps = append(p.Gaps, fmt.Sprintf("group %d: ", p.Group)+fmt.Sprintf(format, args...))
}

// play replays the log, if possible from before an entry.
func (p *pass) play(before uint64) {
	err := p.source.replay(p, p.Since, before)
	p.lookForQueue()
	switch {
	case err == nil:
		p.surveyAtStart()
		p.ending = true
		p.m.Survey()
		if p.Stopped = p.pace.err != nil; p.Stopped {
			p.gap("the search stopped among the waiting messages: %v", p.pace.err)
		}
	case errors.Is(err, errFinished):
	case p.m == nil:
		p.Stopped = true
		p.gap("not searched: %v", err)
	default:
		p.Stopped = true
		p.gap("the search stopped at %s, so later events are missing: %v", instant(p.m.Stamp()), err)
	}
	p.m = nil
	p.data = nil
}

// begin continues the replay from a saved state, which includes the entry index. last is the final
// entry.
func (p *pass) begin(m *core.Machine, index, last uint64) {
	if p.m == nil {
		p.From = m.Stamp() + 1
		p.Earlier = m.Stamp() != 0
	}
	p.lookForQueue()
	p.m = m
	p.first = index
	p.last = last
	p.surveyed = false
	m.Observe(p.Vhost, p.VhostID, p)
}

// lookForQueue notes whether the present state has the searched queue.
func (p *pass) lookForQueue() {
	if p.QueueAbsent && p.m != nil {
		_, exists := p.m.Queue(p.Vhost, p.Queue)
		p.QueueAbsent = !exists
	}
}

// awaitsSurvey reports whether surveyAtStart has yet to select messages.
func (p *pass) awaitsSurvey() bool {
	return !p.surveyed && !p.closed && p.outcomes == 0 && p.Handovers == nil && p.Marks == nil
}

// surveyAtStart examines the messages that exist when the searched time begins.
func (p *pass) surveyAtStart() {
	if p.awaitsSurvey() {
		p.m.Survey()
	}
	p.surveyed = true
}

// changesKept is the number of changed objects, and of entries, after which a replay lets go of
// deleted objects.
const changesKept = 4096

// apply replays the next entry.
func (p *pass) apply(index uint64, data []byte) error {
	p.index = index
	p.data = data
	// A standby takes its time only from the primary's entries.
	if standby, _, _ := p.m.Standing(); !p.surveyed && entry.Stamp(data) >= p.Since && (!standby || entry.IsReplay(data)) {
		p.surveyAtStart()
	}
	if p.surveyed && len(p.Trails) == 0 && p.pastEnd() && p.outcomes>>core.IncidentWaiting == 0 {
		return errFinished
	}
	p.effects = core.Effects{Node: math.MaxUint64, List: p.effects.List[:0]} // no node has that id
	if err := p.m.Apply(index, data, &p.effects); err != nil {
		return err
	}
	p.Earlier = p.Earlier || (!p.surveyed && p.m.Stamp() != 0)
	if p.m.Changed() > changesKept || index%changesKept == 0 {
		p.m.Checkpoint(func(_, _ []byte) { _ = p.pace.step() }, func([]byte) {}) // the next step returns the error again
	}
	p.pace.percent.Store(int64(100 * (index - p.first) / (p.last - p.first)))
	return p.pace.step()
}

func (p *pass) pastEnd() bool { return p.job.Until != 0 && p.m.Stamp() > p.job.Until }

// read returns a content, which is valid until the next entry.
func (p *pass) read(loc message.Loc, size uint32) ([]byte, error) {
	if loc.Index() == p.index && p.data != nil {
		return p.data[loc.Offset():][:size], nil
	}
	_ = p.pace.step() // a read may wait for the disk; the next step returns the error again
	return p.source.content(loc, size)
}

// describe fills in the facts from a message's record, and with body also the record itself.
func (p *pass) describe(t *trail, body bool) error {
	t.Head.Ref = ref{p.Group, t.Loc}.String()
	var r message.Record
	stored, err := p.read(t.Loc, t.content.Size)
	if err != nil {
		return err
	}
	if err := message.ParseRecord(stored, &r); err != nil {
		return err
	}
	t.Head.ID = string(message.Text(r.Properties, message.PropMessageID))
	t.Head.CorrelationID = string(message.Text(r.Properties, message.PropCorrelationID))
	t.Head.Exchange = string(r.Exchange)
	t.Head.RoutingKey = string(r.RoutingKey)
	if t.Head.Bytes = r.BodySize; !body {
		return nil
	}
	whole := message.AppendRecord(nil, &r)
	head := len(whole)
	for _, part := range t.content.Parts {
		piece, err := p.read(part.Loc, part.Size)
		if err != nil {
			return err
		}
		whole = append(whole, piece...)
	}
	if whole = append(whole, r.Body...); uint64(len(whole)-head) != r.BodySize { // the parts of an ignored publish are unknown
		return message.ErrRecord
	}
	t.Record = whole
	t.renderFormer(r)
	return nil
}
