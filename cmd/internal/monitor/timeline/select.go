package timeline

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// rememberedMax bounds each of a replay's lists other than its messages.
const rememberedMax = 10_000

// selection is the state with which a pass chooses its messages.
type selection struct {
	outcomes   kindSet
	byContent  bool
	commands   map[message.Loc]commandMatch
	closed     bool // the messages are given, and no other is selected
	late       bool // a message was selected after its first incident
	unreadable int
	current    *trail // of the last wanted incident
	publishers publishers
	marking    map[message.Loc]Copy // the copies that are being published
	copies     map[message.Loc]bool // see trail.Copy
}

func newSelection(j *job) selection {
	outcomes, _ := parseOutcomes(j.Outcome) // the search was validated
	return selection{
		outcomes: outcomes, byContent: readsRecords(&j.MessageSearch),
		commands: map[message.Loc]commandMatch{}, marking: map[message.Loc]Copy{}, copies: map[message.Loc]bool{},
	}
}

var (
	_ core.Observer = (*pass)(nil)
)

// Wants implements core.Observer.
func (p *pass) Wants(x *core.Incident) bool {
	p.pace.tick()
	if p.plan != nil {
		p.plan.quiet++
		if p.plan.find(x.Loc) == nil {
			return false
		}
		p.plan.stirred = true
	}
	if p.Marks != nil {
		p.noteMark(x)
		return false
	}
	if p.Locs != nil {
		p.noteCopy(x)
	}
	return p.follows(x)
}

// follows reports whether an incident belongs to the result. Of the matching messages it keeps those
// that were published first, so that pages neither overlap nor skip a message.
func (p *pass) follows(x *core.Incident) bool {
	at, followed := slices.BinarySearchFunc(p.Trails, x.Loc, func(t *trail, loc message.Loc) int { return cmp.Compare(t.Loc, loc) })
	if !followed {
		if p.closed || x.Loc <= p.Above || (p.More && at == p.Limit) || !p.selects(x) {
			return false
		}
		if len(p.Trails) == p.Limit {
			if p.More = true; at == p.Limit {
				return false
			}
			p.Trails = p.Trails[:p.Limit-1]
		}
		p.Trails = slices.Insert(p.Trails, at, &trail{Loc: x.Loc, content: core.Content{Size: x.Size, Parts: slices.Clone(x.Parts)}})
		p.late = p.late || (x.Kind != core.IncidentPublished && p.Locs == nil)
	}
	p.current = p.Trails[at]
	if p.republishes() {
		p.notePlace(x)
	}
	return x.Kind < core.IncidentWaiting || p.ending
}

// selects reports whether an incident makes its message a part of the result.
func (p *pass) selects(x *core.Incident) bool {
	if p.Handovers != nil {
		return x.Handover != core.Handover{} && p.Handovers[x.Handover]
	}
	if x.Kind == core.IncidentPublished {
		p.noteCommand(x)
	}
	p.notePublisher(x)
	otherQueue := p.Queue != "" && x.Queue != p.Queue
	forbidden := p.Restricted && (x.Queue == "" || x.Private)
	if !p.hasKind(x.Kind) || otherQueue || forbidden {
		return false
	}
	if !p.ending && (p.pastEnd() || (x.Kind < core.IncidentWaiting && p.m.Stamp() < p.Since)) {
		return false
	}
	if _, listed := slices.BinarySearch(p.Locs, x.Loc); (p.Locs != nil && !listed) || !p.hasClient(x) {
		return false
	}
	if !p.Restricted {
		return p.hasContent(x)
	}
	readable, checked := p.Readable[x.Queue]
	checked = checked || p.Final
	if at, noted := slices.BinarySearch(p.Unchecked, x.Queue); !checked && !noted && len(p.Unchecked) < rememberedMax && p.hasContent(x) {
		p.Unchecked = slices.Insert(p.Unchecked, at, x.Queue)
	}
	return readable && p.hasContent(x)
}

// hasKind reports whether the search selects by a kind of incident. Without an outcome, a message
// is selected when it appears. An arrival from another group does not count, because the message is
// selected there.
func (p *pass) hasKind(kind core.IncidentKind) bool {
	switch {
	case p.outcomes != 0:
		return p.outcomes.has(kind)
	case kind >= core.IncidentWaiting:
		return !p.ending
	case p.Locs != nil:
		return true
	case p.ClientID != "" && (kind == core.IncidentDelivered || kind == core.IncidentEnqueued):
		return true
	case p.Queue != "" || p.Restricted:
		return kind == core.IncidentEnqueued || kind == core.IncidentRefused || kind == core.IncidentDuplicate
	}
	return kind == core.IncidentPublished
}

// noteCommand remembers a publish whose command has an id that the search asks for.
func (p *pass) noteCommand(x *core.Incident) {
	match := matchCommand(&p.MessageSearch, x.DedupID, x.Trace)
	if match == (commandMatch{}) || len(p.commands) > rememberedMax {
		return
	}
	if p.commands[x.Loc] = match; len(p.commands) > rememberedMax {
		p.gap("more than %d publishes have the id, and those after %s may be missing", rememberedMax, instant(p.m.Stamp()))
	}
}

func (p *pass) hasContent(x *core.Incident) bool {
	if !p.byContent {
		return true
	}
	stored := x.Record
	if stored == nil && p.pace.err == nil {
		stored, _ = p.read(x.Loc, x.Size) // counted below
	}
	var r message.Record
	if message.ParseRecord(stored, &r) != nil {
		p.unreadable++
		return false
	}
	return matches(&p.MessageSearch, &r, p.commands[x.Loc])
}

// Observe implements core.Observer. Of a very long timeline it keeps the start and the end.
func (p *pass) Observe(x *core.Incident, by core.Actor, text string) {
	t := p.current
	if x.Handover != (core.Handover{}) && len(t.Handovers) < p.Events {
		if t.Handovers == nil {
			t.Handovers = map[core.Handover]bool{}
		}
		t.Handovers[x.Handover] = true
	}
	if isCopy(x) {
		text += ", as a copy from the history"
	}
	list := &t.Events
	if p.ending {
		list = &t.Now
	}
	if n := len(*list); n >= p.Events {
		*list = slices.Delete(*list, n/2, n*3/4)
		t.Omitted += n - len(*list)
	}
	*list = append(*list, event{Private: x.Private, MessageEvent: api.MessageEvent{
		Time: p.m.Stamp(), Kind: kindNames[x.Kind], Queue: x.Queue, Text: text,
		User: by.User, Consumer: by.Consumer, Connection: by.Connection, Client: by.Title, Session: by.Session,
		Handle: p.handleOf(x),
	}})
}

// Requested implements core.Observer.
func (p *pass) Requested(kind core.IncidentKind, queue, user string) {
	if len(p.Requests) == rememberedMax {
		p.Requests = p.Requests[1:]
	}
	p.Requests = append(p.Requests, event{
		MessageEvent: api.MessageEvent{Time: p.m.Stamp(), Kind: kindNames[kind], Queue: queue, User: user},
	})
}

// QueueDeleted implements core.Observer.
func (p *pass) QueueDeleted(name string) { p.QueueAbsent = p.QueueAbsent && name != p.Queue }
