package gate

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// marksMax limits how many pairs of stream offset and log position (marks) are kept for a stream's
// unreplicated messages. Beyond it the newest pair covers all later entries too.
const marksMax = 4096

// horizons records how far the streams of a group may be read. Readers take messages from this
// node's files without effects, so holding effects does not stop them.
//
// Messages from before synchronous replication began, or from before a restart, are not tracked.
// That is safe: a new consumer starts with an effect, which waits until the standby has all of
// them.
type horizons struct {
	count atomic.Int64 // len(streams)

	mu      sync.Mutex // taken after the group's
	streams map[uint64]*horizon
}

// horizon is the part of a stream that the standby lacks.
type horizon struct {
	vhost   string
	marks   []mark // in order, never empty
	waiting map[*reader]func()
}

// mark says that the messages from offset on wait until the standby has reached a position.
type mark struct {
	offset uint64
	at     position
}

// Kept records the messages that the log entry at index adds to the streams of synchronously
// replicated vhosts, so that consumers get them only once the standby has them. It must be called
// from the apply goroutine before readers can see them.
func (x *Gate) Kept(id, index uint64, kept []core.Kept) {
	g := x.group(id)
	if g == nil || !g.strict.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.applied()
	if at.index = index; g.fed || at.within(g.covered()) {
		return
	}
	var last uint64 // the stream of the previous message
	for i := range kept {
		k := &kept[i]
		if k.Kind != core.KeptMessage || k.Stream == last {
			continue
		}
		last = k.Stream
		if vhost := g.vhostOf(k.Stream, g.owners, func() string { return g.streamVhost(k.Stream) }); g.mode(vhost) == core.ConfirmSync {
			g.streams.add(k.Stream, vhost, mark{k.Offset, at})
		}
	}
}

func (g *group) streamVhost(stream uint64) (name string) {
	g.g.View(func(m *core.View) { name = m.StreamVhost(stream) })
	return name
}

// Marked reports whether this replica can keep a consumer from all messages of a stream that the
// standby lacks, wherever the consumer begins. It is for consumers that started at another replica.
// Messages from a snapshot or from before a restart are not tracked, so the standby must have those
// first.
func (x *Gate) Marked(id, stream uint64) bool {
	g := x.group(id)
	if g == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fed || !g.strict.Load() {
		return !g.fed
	}
	vhost := g.vhostOf(stream, g.owners, func() string { return g.streamVhost(stream) })
	return g.mode(vhost) != core.ConfirmSync || g.unmarked.within(g.covered())
}

func (s *horizons) add(stream uint64, vhost string, m mark) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.streams[stream]
	if h == nil {
		if s.streams == nil {
			s.streams = map[uint64]*horizon{}
		}
		h = &horizon{vhost: vhost, waiting: map[*reader]func(){}}
		s.streams[stream] = h
		s.count.Add(1)
	}
	if n := len(h.marks); n > 0 && (n == marksMax || h.marks[n-1].at.index == m.at.index) {
		h.marks[n-1].at = m.at
		return
	}
	h.marks = append(h.marks, m)
}

// release makes stream messages readable once the standby has them or their vhost no longer waits
// for it, and wakes their readers.
func (s *horizons) release(covered position, mode func(vhost string) core.ConfirmMode) {
	var wakes []func()
	s.mu.Lock()
	for stream, h := range s.streams {
		n := slices.IndexFunc(h.marks, func(m mark) bool { return !m.at.within(covered) })
		if n < 0 || mode(h.vhost) != core.ConfirmSync {
			delete(s.streams, stream)
			s.count.Add(-1)
		} else if h.marks = h.marks[n:]; n == 0 {
			continue
		}
		for _, wake := range h.waiting {
			wakes = append(wakes, wake)
		}
		clear(h.waiting)
	}
	s.mu.Unlock()
	for _, wake := range wakes {
		wake()
	}
}

// limit returns the first offset of a stream that may not be read yet.
func (s *horizons) limit(stream uint64) uint64 {
	if s.count.Load() == 0 {
		return math.MaxUint64
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.streams[stream]; h != nil {
		return h.marks[0].offset
	}
	return math.MaxUint64
}

// Reader wraps a reader of a group's stream so that it stops before the messages that must first
// reach the standby.
func (x *Gate) Reader(id, stream uint64, from session.Reader) session.Reader {
	g := x.group(id)
	if g == nil {
		return from
	}
	return &reader{from: from, stream: stream, horizons: &g.streams}
}

type reader struct {
	from     session.Reader
	stream   uint64
	horizons *horizons
	ahead    []message.Numbered // read and not returned yet; valid until from is read again
}

// Next implements session.Reader.
func (r *reader) Next(maximum int) ([]message.Numbered, error) {
	if len(r.ahead) == 0 {
		list, err := r.from.Next(maximum)
		if err != nil {
			return nil, err
		}
		r.ahead = list
	}
	limit := r.horizons.limit(r.stream) // after reading: a message is marked before it can be read
	n := min(maximum, len(r.ahead))
	for n > 0 && r.ahead[n-1].Offset >= limit {
		n--
	}
	list := r.ahead[:n]
	r.ahead = r.ahead[n:]
	return list, nil
}

// Await implements session.Reader.
func (r *reader) Await(wake func()) bool {
	if len(r.ahead) == 0 {
		return r.from.Await(wake)
	}
	r.horizons.mu.Lock()
	defer r.horizons.mu.Unlock()
	h := r.horizons.streams[r.stream]
	if h == nil || r.ahead[0].Offset < h.marks[0].offset {
		return false
	}
	h.waiting[r] = wake
	return true
}

// Close implements session.Reader.
func (r *reader) Close() error {
	r.horizons.mu.Lock()
	if h := r.horizons.streams[r.stream]; h != nil {
		delete(h.waiting, r)
	}
	r.horizons.mu.Unlock()
	return r.from.Close()
}
