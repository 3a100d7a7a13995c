package timeline

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// A search with more candidates than this replays the whole log.
	candidatesKept = 4 * MessagesMax
	// A search without an id makes no plan if it would first have to read more waiting messages.
	examinedAtOnce = 100_000
)

// plan lists the candidates of a replay: the only messages that the replay can select. Everything
// else in the log matters only for the state that it leads to.
type plan struct {
	spans []span // sorted
	// stirred is set if a candidate has had an incident since the last attempt to skip. quiet is the
	// work since then.
	stirred bool
	quiet   int
}

// span is a candidate's location, or a part of an entry that may hold several.
type span struct {
	from, to message.Loc
	done     bool // the candidate's further incidents do not matter
}

func planOf(locs []message.Loc) *plan {
	p := &plan{}
	for _, loc := range locs {
		p.spans = append(p.spans, span{from: loc, to: loc})
	}
	return p
}

// find returns the span that has a location, or nil.
func (p *plan) find(loc message.Loc) *span {
	if n := len(p.spans); n == 0 || loc < p.spans[0].from || loc > p.spans[n-1].to {
		return nil
	}
	at, _ := slices.BinarySearchFunc(p.spans, loc, func(s span, loc message.Loc) int { return cmp.Compare(s.to, loc) })
	if s := &p.spans[at]; s.from <= loc && !s.done {
		return s
	}
	return nil
}

// finish stops following a candidate. p may be nil.
func (p *plan) finish(loc message.Loc) {
	if p == nil {
		return
	}
	if s := p.find(loc); s != nil && s.from == s.to {
		s.done = true
	}
}

// next returns the first entry after index that has a candidate, or math.MaxUint64.
func (p *plan) next(index uint64) uint64 {
	at, _ := slices.BinarySearchFunc(p.spans, index+1, func(s span, index uint64) int { return cmp.Compare(s.from.Index(), index) })
	if at == len(p.spans) {
		return math.MaxUint64
	}
	return p.spans[at].from.Index()
}

// idle returns the places at which a state holds the candidates; see core.Machine.Idle.
func (p *plan) idle(m *core.Machine) (*core.Idle, bool) {
	from, to := message.Loc(math.MaxUint64), message.Loc(0)
	for _, s := range p.spans {
		if !s.done {
			from = min(from, s.from)
			to = s.to
		}
	}
	return m.Idle(from, to, func(loc message.Loc) bool { return p.find(loc) != nil })
}

// keys returns the ids that a job's candidates have: one from each list.
func (j *job) keys() (lists [][]key) {
	if j.Marks != nil {
		var marks []key
		for _, mark := range slices.Sorted(maps.Keys(j.Marks)) {
			marks = append(marks, keyOf([]byte(mark)))
		}
		return [][]key{{keyRepublished}, marks}
	}
	for _, id := range [...]string{j.ID, j.CorrelationID, j.DedupID} {
		if id != "" {
			lists = append(lists, []key{keyOf([]byte(id))})
		}
	}
	return lists
}

// mayWant reports whether a part of an entry is a candidate of a job.
func (j *job) mayWant(c *carried) bool {
	switch {
	case j.Marks != nil:
		return j.Marks[string(c.dedupID)] || (c.opaque && bytes.Contains(c.bytes, []byte(markPrefix)))
	case c.opaque:
		return bytes.Contains(c.bytes, []byte(j.ID)) && bytes.Contains(c.bytes, []byte(j.CorrelationID))
	}
	var r message.Record
	return message.ParseRecord(c.bytes, &r) == nil && matches(&j.MessageSearch, &r, matchCommand(&j.MessageSearch, c.dedupID, c.trace))
}

// planFor returns the plan for a replay from the state m, which includes the entry index. It returns
// nil if the replay must not skip anything.
func (r *replica) planFor(p *pass, m *core.Machine, index uint64) (*plan, error) {
	from := index + 1
	switch older, _ := m.Live(0, from); {
	case !readsRecords(&p.MessageSearch):
		return nil, nil
	case p.keys() != nil:
		from = min(from, r.past.First()) // the index is quicker than reading the messages that the state holds
	case p.job.Until != 0 || older > examinedAtOnce:
		return nil, nil
	}
	found, err := r.sift(p, from)
	if found == nil {
		return nil, err
	}
	if older, _ := m.Live(0, from); older > 0 {
		r.examine(p, m, from, found)
	}
	if len(found.spans) > candidatesKept {
		return nil, p.pace.err
	}
	return found, p.pace.err
}

// sift returns the candidates in the entries from an index on, or nil if they are too many or cannot
// be determined.
func (r *replica) sift(p *pass, index uint64) (*plan, error) {
	found := &plan{}
	u := unpacker{visit: func(c *carried) {
		if !p.mayWant(c) {
			return
		}
		s := span{from: message.NewLoc(index, c.offset), to: message.NewLoc(index, c.offset)}
		if c.opaque {
			s.to += message.Loc(len(c.bytes) - 1)
		}
		found.spans = append(found.spans, s)
	}}
	first, keys, parts := index, p.keys(), r.past.Parts()
	for ; index <= r.last && len(found.spans) <= candidatesKept; index++ {
		if len(parts) > 0 && parts[0].First <= index {
			part := parts[0]
			parts = parts[1:]
			if part.Last < index || (keys != nil && r.index.excludes(part.Segment, keys)) {
				index = max(index-1, part.Last)
				continue
			}
		}
		data, err := r.past.Entry(index)
		if p.pace.step() != nil || err != nil {
			return nil, p.pace.err // the replay reports a damaged entry, with the events before it
		}
		u.unpack(data)
		p.pace.percent.Store(int64(100 * (index - first) / (r.last + 1 - first)))
	}
	if len(found.spans) > candidatesKept {
		return nil, nil
	}
	return found, nil
}

// examine adds the candidates among the messages that a state holds from before an entry. A message
// that cannot be read is one, so that the replay counts it.
func (r *replica) examine(p *pass, m *core.Machine, before uint64, found *plan) {
	var older []message.Loc
	m.Contents(0, before, func(loc message.Loc, size uint32) {
		if len(older) > candidatesKept || p.pace.step() != nil {
			return
		}
		if stored, err := r.content(loc, size); err != nil || p.mayWant(&carried{bytes: stored}) {
			older = append(older, loc)
		}
	})
	if len(older) <= candidatesKept {
		slices.Sort(older)
		older = slices.Compact(older)
	}
	found.spans = append(planOf(older).spans, found.spans...)
}
