package bridge

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// ComponentPosition is the component of the hidden parameters that hold shovels' positions in
// streams. Such a parameter has its shovel's name.
const ComponentPosition = "shovel-position"

const (
	offsetFirst = "first"
	offsetNext  = "next"
	// A subscription counts as empty if no message arrives during this many pings, sent pingEvery
	// apart.
	pingsForAnchor = 30
	pingsForEnd    = 3
	pingEvery      = 100 * time.Millisecond
)

// position is a shovel's place in a stream. It names a message and not only an offset, so that
// another stream of the same name is recognised.
type position struct {
	Source  string  `json:"source"`  // digest of the definition's source
	Reading string  `json:"reading"` // random; part of the dedup ids
	Anchor  *anchor `json:"anchor"`  // nil means the stream's first message
}

type anchor struct {
	Offset int64  `json:"offset"`
	Sum    uint64 `json:"sum"`
	Origin string `json:"origin,omitempty"`
	Passed bool   `json:"passed"` // false if the anchor message itself has not been forwarded yet
}

func anchorOf(m *parcel, passed bool) *anchor { return &anchor{m.offset, m.sum, m.origin, passed} }

// continues reports whether the stream is still the one in which the shovel stored its position. m
// is the first message at or after the stored offset. A later offset is accepted, because retention
// or a promotion may leave a gap.
func (a *anchor) continues(m *parcel) bool {
	sameStream, sameHistory := core.CompareOrigins(a.Origin, m.origin)
	return sameStream && (m.offset > a.Offset || (m.offset == a.Offset && m.sum == a.Sum && sameHistory))
}

// covers reports whether the shovel was already past message m when it stored this stream position.
func (a *anchor) covers(m *parcel) bool {
	sameStream, sameHistory := core.CompareOrigins(a.Origin, m.origin)
	return sameStream && sameHistory && (m.offset < a.Offset || (m.offset == a.Offset && a.Passed))
}

// stream is a shovel's source that reads a stream queue. It stores its offset before it
// acknowledges, so the prefetch bounds how much is read again after a failure.
type stream struct {
	source
	// subscribe opens a connection that consumes from offset. role is part of its session id.
	subscribe func(ctx context.Context, role string, offset any) (source, error)
	store     func(ctx context.Context, value string) error
	at        position
	known     *anchor // messages up to this anchor are skipped
	saved     *parcel // the last message whose position is stored
	out       chan *parcel
	due       task.Signal
	stop      context.CancelFunc
	stopped   sync.WaitGroup

	mu      sync.Mutex
	settled *parcel
	failure error
}

// open subscribes at the stored position, or at start if there is none.
func (s *stream) open(ctx context.Context, stored string, start any, prefetch int) error {
	var at position
	begin := s.resume
	if json.Unmarshal([]byte(stored), &at) == nil && at.Source == s.at.Source {
		s.at = at
	} else {
		s.at.Reading = rand.Text()
		begin = func(ctx context.Context) (*parcel, error) { return s.begin(ctx, start) }
	}
	first, err := begin(ctx)
	if err != nil {
		if s.source != nil {
			s.source.abort()
		}
		return err
	}
	s.out = make(chan *parcel, prefetch)
	s.due = task.NewSignal()
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.stopped.Go(func() { contain(ctx, func() { s.pump(ctx, first) }) })
	s.stopped.Go(func() { contain(ctx, func() { s.keep(ctx) }) })
	return nil
}

func (s *stream) subscribeAt(ctx context.Context, offset any) error {
	if s.source != nil {
		s.source.abort()
	}
	from, err := s.subscribe(ctx, "from", offset)
	if err == nil {
		s.source = from
	}
	return err
}

// begin subscribes to a stream for the first time, and stores the starting position. If no message
// arrives, that position is the stream's end, which a second subscription finds.
func (s *stream) begin(ctx context.Context, start any) (*parcel, error) {
	if err := s.subscribeAt(ctx, start); err != nil {
		return nil, err
	}
	if start == offsetFirst {
		return nil, s.save(ctx)
	}
	tail, err := s.subscribe(ctx, "end", "last")
	if err != nil {
		return nil, err
	}
	defer tail.leave()
	for len(s.source.messages()) == 0 {
		m, err := nextOrQuiet(ctx, tail, pingsForEnd)
		if err != nil {
			return nil, err
		}
		if m == nil {
			break
		}
		s.at.Anchor = anchorOf(m, true)
		tail.settle(m)
		tail.release(m)
	}
	first, err := nextOrQuiet(ctx, s.source, 1)
	if first != nil {
		s.at.Anchor = anchorOf(first, false)
	}
	if err != nil || (first == nil && s.at.Anchor != nil && start != offsetNext) {
		return nil, err // the broker may still be seeking an earlier place
	}
	return first, s.save(ctx)
}

// resume subscribes at the stored stream position. If the message recorded there is gone or
// differs, the stream is read from its first message.
func (s *stream) resume(ctx context.Context) (*parcel, error) {
	a := s.at.Anchor
	if a == nil {
		return nil, s.subscribeAt(ctx, offsetFirst)
	}
	if err := s.subscribeAt(ctx, a.Offset); err != nil {
		return nil, err
	}
	s.known = a
	first, err := nextOrQuiet(ctx, s.source, pingsForAnchor)
	if err != nil || (first != nil && a.continues(first)) {
		return first, err
	}
	if a.Origin == "" { // not an Understudy broker, so old and new offsets cannot be compared
		if err := s.forget(ctx); err != nil {
			return nil, err
		}
		s.known = nil
	}
	return nil, s.subscribeAt(ctx, offsetFirst)
}

func (s *stream) forget(ctx context.Context) error {
	s.at.Anchor, s.at.Reading = nil, rand.Text()
	return s.save(ctx)
}

// nextOrQuiet returns the next message, or nil if the broker answers pings and sends none.
func nextOrQuiet(ctx context.Context, from source, pings int) (*parcel, error) {
	for range pings {
		select {
		case m := <-from.messages():
			return m, nil
		case <-time.After(pingEvery):
		}
		once, cancel := context.WithTimeout(ctx, handshakeTimeout)
		err := from.ping(once)
		cancel()
		if err != nil && len(from.messages()) == 0 {
			return nil, err
		}
	}
	if len(from.messages()) > 0 {
		return <-from.messages(), nil
	}
	return nil, nil
}

func (s *stream) save(ctx context.Context) error {
	value, _ := json.Marshal(s.at) // plain fields always encode
	if err := s.store(ctx, string(value)); err != nil {
		return fmt.Errorf("the position in the stream cannot be stored: %w", err)
	}
	return nil
}

// pump passes the stream's messages to the shovel, each with a deduplication id. It skips those
// that were forwarded before.
func (s *stream) pump(ctx context.Context, m *parcel) {
	for reading, known := s.at.Reading, s.known; ; {
		switch {
		case m == nil:
		case known != nil && known.covers(m):
			s.source.settle(m)
			s.release(m)
		default:
			known = nil
			m.id = fmt.Sprintf("%s %s %x", reading, cmp.Or(m.origin, fmt.Sprint(m.offset)), m.sum)
			select {
			case s.out <- m:
			case <-ctx.Done():
				return
			}
		}
		select {
		case m = <-s.source.messages():
		case <-ctx.Done():
			return
		}
	}
}

// keep stores the position of the newest settled message and then acknowledges it.
func (s *stream) keep(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.due:
		}
		if err := s.flush(ctx); err != nil {
			s.mu.Lock()
			s.failure = err
			s.mu.Unlock()
			s.source.abort()
			return
		}
	}
}

func (s *stream) flush(ctx context.Context) error {
	s.mu.Lock()
	m := s.settled
	s.mu.Unlock()
	if m == s.saved {
		return nil
	}
	s.at.Anchor = anchorOf(m, true)
	if err := s.save(ctx); err != nil {
		return err
	}
	s.saved = m
	s.source.settle(m)
	return nil
}

func (s *stream) messages() <-chan *parcel { return s.out }

func (s *stream) settle(m *parcel) {
	s.mu.Lock()
	s.settled = m
	s.mu.Unlock()
	s.due.Wake()
}

func (s *stream) why() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return s.failure
	}
	return s.source.why()
}

// abort tries to store the last position, and drops the connection. If storing fails, the next run
// repeats some messages.
func (s *stream) abort() {
	s.stop()
	s.stopped.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), partingTimeout)
	defer cancel()
	if _ = s.flush(ctx); errors.Is(s.source.why(), errDeleted) && s.source.countsReturns() {
		_ = s.forget(ctx) // the same offset and body in a new stream would pass for the anchor
	}
	s.source.abort()
}

func (s *stream) leave() {
	s.stop()
	s.stopped.Wait()
	s.source.leave()
}
