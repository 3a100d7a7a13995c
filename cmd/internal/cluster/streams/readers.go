package streams

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	stored "github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/gate"
)

// kindRead requests messages of a stream: a readRequest, and the reader's filter keys, which 0.7.0 ignores. The response
// has, for each message, its offset, its size and its record. A record above readBytes comes alone, in pieces. Skipped
// messages have their last offset, the size 0 and their number.
const kindRead = "read stream"

type readRequest struct {
	Stream, Offset uint64
	Since          int64
	Skip           uint64 // bytes of the first record that the reader has already received
}

const (
	readMessages = 1024
	readBytes    = 8 << 20
	// A reader that knows of messages which no replica has returned asks again after a pause that
	// doubles between these bounds. Otherwise a notification from the group's leader wakes it, and
	// readPoll is a precaution.
	readPauseFirst = 2 * time.Millisecond
	readPauseLast  = 100 * time.Millisecond
	readPoll       = 2 * time.Second
)

var errReadResponse = errors.New("malformed stream messages from another node")

// Readers makes the readers of streams, and serves those of nodes without a replica.
type Readers struct {
	groups *groups.Set
	gate   *gate.Gate
	log    *slog.Logger

	mu     sync.Mutex
	remote map[streamKey]map[*streamReader]bool
}

type streamKey struct{ group, stream uint64 }

// NewReaders returns Readers, and registers their handler for the other nodes.
func NewReaders(set *groups.Set, g *gate.Gate, log *slog.Logger) *Readers {
	s := &Readers{groups: set, gate: g, log: log}
	set.Serve(kindRead, s.serve)
	return s
}

// serve answers another node's request for messages of a stream. This replica's gate decides how
// far the stream may be read.
func (s *Readers) serve(r *groups.Replica, body []byte) (response []byte, err error) {
	var q readRequest
	n, err := binary.Decode(body, binary.BigEndian, &q)
	if err != nil {
		return nil, err
	}
	var keys []message.FilterKey
	for rest := body[n:]; len(rest) >= 4; rest = rest[4:] {
		keys = append(keys, message.FilterKey(binary.BigEndian.Uint32(rest)))
	}
	if !r.Current() || !s.gate.Marked(r.ID, q.Stream) {
		return nil, groups.ErrLater
	}
	ahead := func(l stored.Lack) bool { return l.Stream == q.Stream && l.To > q.Offset }
	lost := slices.ContainsFunc(r.State.Files().Nowhere(), ahead) // reading makes the node search again
	from := s.gate.Reader(r.ID, q.Stream, r.State.Read(q.Stream, q.Offset, q.Since).Only(keys))
	defer from.Close()
	list, err := from.Next(readMessages)
	switch {
	case errors.Is(err, message.ErrStreamOver): // an effect ends the reader
	case err != nil:
		return nil, err
	case len(list) > 0:
	case lost:
		return nil, stored.ErrLost
	case slices.ContainsFunc(r.State.Files().Lacking(), ahead):
		return nil, groups.ErrLater
	}
	for i, m := range list {
		if i > 0 && len(response)+len(m.Record) > readBytes {
			break
		}
		response = binary.AppendUvarint(binary.AppendUvarint(response, m.Offset), uint64(len(m.Record)))
		if m.Skipped > 0 {
			response = binary.AppendUvarint(response, m.Skipped)
			continue
		}
		rest := m.Record[min(q.Skip, uint64(len(m.Record))):]
		if response = append(response, rest[:min(len(rest), readBytes)]...); q.Skip > 0 {
			break
		}
	}
	return response, nil
}

// Grown wakes the readers of streams that have new messages. It runs in the apply goroutine.
func (s *Readers) Grown(group uint64, ends []core.StreamEnd) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range ends {
		for r := range s.remote[streamKey{group, x.Stream}] {
			r.signal(x.Next)
		}
	}
}

// Changed wakes the readers that fetch a group's streams from other nodes, because this node may
// now have a replica to read from. It runs in the apply goroutine.
func (s *Readers) Changed(group uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, readers := range s.remote {
		for r := range readers {
			if key.group == group {
				r.signal(0)
			}
		}
	}
}

// watch sets whether a stream's reader learns of new messages from the effects that the leader
// sends to nodes without a replica.
func (s *Readers) watch(r *streamReader, on bool) {
	if r.watching == on {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := streamKey{r.replica.ID, r.at.Stream}
	if r.watching = on; !on {
		delete(s.remote[key], r)
		if len(s.remote[key]) == 0 {
			delete(s.remote, key)
		}
		return
	}
	if s.remote == nil {
		s.remote = map[streamKey]map[*streamReader]bool{}
	}
	if s.remote[key] == nil {
		s.remote[key] = map[*streamReader]bool{}
	}
	s.remote[key][r] = true
	r.signal(0)
}

// streamReader reads a stream from this node's files while it has a current replica, and otherwise
// another node's. It changes between the two at any message.
type streamReader struct {
	all     *Readers
	replica *groups.Replica
	at      readRequest // the position of the first message after those buffered in ahead
	keys    []message.FilterKey

	local    session.Reader // nil while another node is read
	fedIndex uint64         // store.Fed.Index when local was opened; it changes if the replica goes
	ahead    []message.Numbered
	watching bool
	pause    time.Duration // the delay before a retry; 0 if no retry is needed
	timer    *time.Timer

	mu   sync.Mutex
	end  uint64 // the stream has at least the messages before this offset
	due  bool   // the next call of Next sends a request
	wake func()
}

// Read implements session.Options.Read.
func (s *Readers) Read(group, stream, offset uint64, since int64, keys []message.FilterKey) session.Reader {
	at := readRequest{Stream: stream, Offset: offset, Since: since}
	return &streamReader{all: s, replica: s.groups.Replica(group), at: at, keys: keys}
}

// Next implements session.Reader.
func (r *streamReader) Next(limit int) (list []message.Numbered, err error) {
	if len(r.ahead) == 0 {
		r.choose()
		if r.local != nil {
			if list, err = r.local.Next(limit); err != nil && !r.localLasts() {
				return nil, nil
			}
			r.advance(list)
			return list, err
		}
		err = r.fetch()
	}
	n := min(limit, len(r.ahead))
	if list, r.ahead = r.ahead[:n], r.ahead[n:]; len(r.ahead) == 0 {
		r.ahead = nil
	}
	return list, err
}

func (r *streamReader) advance(list []message.Numbered) {
	if len(list) > 0 {
		r.at.Offset = list[len(list)-1].Offset + 1
		r.at.Since = 0
	}
}

// localLasts reports whether the node still has the replica that r.local reads.
func (r *streamReader) localLasts() bool {
	return r.replica.Current() && r.replica.State.Fed().Index == r.fedIndex
}

// choose opens the local reader if this node has a usable replica, and closes it otherwise.
func (r *streamReader) choose() {
	if r.local != nil && r.localLasts() {
		return
	}
	_ = r.closeLocal() // closing read-only files loses nothing
	id, g := r.replica.ID, r.all.gate
	if r.fedIndex = r.replica.State.Fed().Index; r.replica.Current() && (r.fedIndex == 0 || g.Marked(id, r.at.Stream)) {
		r.local = g.Reader(id, r.at.Stream, r.replica.State.Read(r.at.Stream, r.at.Offset, r.at.Since).Only(r.keys))
	}
	r.all.watch(r, r.local == nil)
}

// fetch reads a stream's next messages into the read-ahead buffer from a replica, if a request is
// due.
func (r *streamReader) fetch() error {
	r.mu.Lock()
	due := r.due
	r.due = false
	r.mu.Unlock()
	if !due {
		return nil
	}
	list, err := r.request()
	if err != nil && !errors.Is(err, groups.ErrLater) {
		return fmt.Errorf("read a stream at offset %d: %w", r.at.Offset, err)
	}
	r.ahead = list
	r.advance(list)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch behind := r.at.Offset < r.end; {
	case len(list) > 0:
		r.pause = 0
		r.due = r.due || r.at.Offset != r.end
	case behind || err != nil || r.replica.Current(): // a current replica gets no wake-ups from the feed
		r.pause = min(max(2*r.pause, readPauseFirst), readPauseLast)
	default:
		r.pause = 0
	}
	return nil
}

// request asks a replica for a stream's next messages, of which there may be none.
func (r *streamReader) request() (list []message.Numbered, err error) {
	var partial []byte
	for q := r.at; ; {
		body, _ := binary.Append(nil, binary.BigEndian, &q) // it has a fixed size
		if q.Skip == 0 {                                    // the rest of a record must not be skipped
			body, _ = binary.Append(body, binary.BigEndian, r.keys)
		}
		ctx, cancel := context.WithTimeout(context.Background(), groups.FetchTimeout)
		rest, err := r.replica.TryFetch(ctx, groups.Request{Kind: kindRead, Index: r.replica.State.Fed().Index, Body: body})
		cancel()
		if len(rest) == 0 {
			return nil, err
		}
		for len(rest) > 0 {
			offset, size, after, ok := splitMessageHead(rest)
			if !ok || len(after) == 0 {
				return nil, errReadResponse
			}
			if q.Skip > 0 && offset != q.Offset { // retention has removed the message meanwhile
				return nil, groups.ErrLater
			}
			if size == 0 {
				skipped, n := binary.Uvarint(after)
				if n <= 0 || skipped == 0 {
					return nil, errReadResponse
				}
				list = append(list, message.Numbered{Offset: offset, Skipped: skipped})
				rest = after[n:]
				continue
			}
			if q.Skip > 0 || size > uint64(len(after)) {
				if partial = append(partial, after...); uint64(len(partial)) >= size {
					return []message.Numbered{{Offset: offset, Record: partial}}, nil
				}
				q.Offset = offset
				q.Since = 0
				q.Skip = uint64(len(partial))
				break
			}
			list = append(list, message.Numbered{Offset: offset, Record: after[:size:size]})
			rest = after[size:]
		}
		if len(list) > 0 {
			return list, nil
		}
	}
}

func splitMessageHead(b []byte) (offset, size uint64, rest []byte, ok bool) {
	offset, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, 0, nil, false
	}
	size, k := binary.Uvarint(b[n:])
	return offset, size, b[n+max(k, 0):], k > 0
}

// signal makes the reader request more messages from a replica. The stream has at least the
// messages before the offset end.
func (r *streamReader) signal(end uint64) {
	r.mu.Lock()
	wake := r.wake
	r.end = max(r.end, end)
	r.due = true
	r.wake = nil
	r.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// Await implements session.Reader.
func (r *streamReader) Await(wake func()) bool {
	switch {
	case len(r.ahead) > 0:
		return false
	case r.local != nil:
		return r.local.Await(wake) && r.localLasts()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.due || !r.watching {
		return false
	}
	after := readPoll
	if r.wake = wake; r.pause > 0 {
		after = r.pause
	}
	if r.timer == nil {
		r.timer = time.AfterFunc(after, func() {
			defer panics.Recover(r.all.log, panics.Connection, nil)
			r.signal(0)
		})
	} else {
		r.timer.Reset(after)
	}
	return true
}

// Close implements session.Reader.
func (r *streamReader) Close() error {
	r.all.watch(r, false)
	if r.timer != nil {
		r.timer.Stop()
	}
	return r.closeLocal()
}

func (r *streamReader) closeLocal() (err error) {
	if r.local != nil {
		err = r.local.Close()
		r.local = nil
	}
	return err
}
