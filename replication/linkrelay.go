package replication

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Any node serves any group's log to standbys and backups. If it has no replica, or its log starts
// too late, it relays the request to the nodes that have one. link/DESIGN.md has the reasons.

const (
	// relayPrefix begins the requests that one node relays to another for a standby or backup. They
	// have their own concurrency limit, relaysMax, because most of them wait for an entry, and must
	// not displace other requests.
	relayPrefix = "\x00link"
	relaysMax   = 4096
	// relayTimeout limits the wait for one replica's response to a relayed request. relayWait is how
	// long that replica waits for a new entry.
	relayTimeout = 2 * time.Second
	relayWait    = time.Second
	// relayPause is the delay before a relayed request is retried after a failure.
	relayPause = 50 * time.Millisecond
)

// The kinds of request that a node relays to a replica for a standby or backup.
const (
	relayRead = iota + 1
	relayAwait
	relayPromotion
	relayExport
	relayChunk
	relayEndExport
	relayRetention
	relayReserve
	relayUnhold
	relayKeepExport
	relayRepeatExport
	relayCopy // for a replica whose own copy of an entry is damaged
)

// The first byte of the response to a relayed request.
const (
	relayOK = iota + 1
	relayFailed
)

// ErrNotRelayed is wrapped by a LinkLog's error if too few of the other replicas have answered.
var ErrNotRelayed = errors.New("no replica has served the request")

var (
	errNoReplica = errors.New("the node has no replica of the group")
	errNoRelay   = errors.New("the node does not know the request")
)

// relayRefusal is an error with which the other node has answered a relayed request.
type relayRefusal struct{ error }

// relays is a node's state for serving the log and snapshot requests that other nodes relay to it.
type relays struct {
	slots   chan struct{}
	mu      sync.Mutex
	exports map[uint64]*lentExport
}

// relayed is a request that a node passes to a replica for a standby or backup. The meaning of the
// numbers and of data depends on its kind (verb).
type relayed struct {
	verb, group uint64
	numbers     [4]uint64
	data        []byte
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (q relayed) encode() []byte {
	return appendBytes(appendNumbers(appendNumbers([]byte(relayPrefix), q.verb, q.group), q.numbers[:]...), q.data)
}

func isRelayed(question []byte) bool { return bytes.HasPrefix(question, []byte(relayPrefix)) }

// relay sends a request about a group's log to a node, which may be this one, and returns a decoder
// for the response.
func (n *Node) relay(ctx context.Context, to uint64, q relayed, timeout time.Duration) (*reader, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if to == n.opts.NodeID {
		b, err := n.carryOutRelayed(ctx, q, nil)
		return &reader{b: b}, err
	}
	b, err := n.Ask(ctx, to, q.encode())
	switch {
	case err != nil:
		return nil, err
	case len(b) > 0 && b[0] == relayOK:
		return &reader{b: b[1:]}, nil
	case len(b) > 0 && b[0] == relayFailed:
		return nil, relayRefusal{fmt.Errorf("node %d: %s", to, b[1:])}
	}
	return nil, fmt.Errorf("node %d: %w", to, errNoRelay)
}

func (n *Node) answerRelayed(_ uint64, question []byte) []byte {
	r := reader{b: question[len(relayPrefix):]}
	q := relayed{r.uvarint(), r.uvarint(), [...]uint64{r.uvarint(), r.uvarint(), r.uvarint(), r.uvarint()}, r.bytes()}
	if r.failed {
		return nil
	}
	answer, err := n.carryOutRelayed(n.ctx, q, []byte{relayOK})
	if err != nil {
		return append([]byte{relayFailed}, err.Error()...)
	}
	return answer
}

// carryOutRelayed serves a request that another node has relayed for a standby or backup, and
// appends the response to out.
func (n *Node) carryOutRelayed(ctx context.Context, q relayed, out []byte) ([]byte, error) {
	switch q.verb {
	case relayChunk:
		return n.nextChunk(q.numbers[0], q.numbers[1], out)
	case relayKeepExport:
		_, err := n.lent(q.numbers[0])
		return out, err
	case relayRepeatExport:
		return out, n.repeatExport(q.numbers[0], q.numbers[1])
	case relayEndExport:
		n.endExport(q.numbers[0])
		return out, nil
	case relayReserve, relayUnhold:
		return out, n.holds.adopt(q)
	}
	g := n.Group(q.group)
	if g == nil || !g.HasReplica() {
		return nil, errNoReplica
	}
	switch q.verb {
	case relayRead:
		r, err := g.readReplica(q.numbers[0], q.numbers[1], q.numbers[2], int(min(q.numbers[3], entryBytesMax)))
		if q.numbers[3] == 0 {
			r.Entries = nil
		}
		return r.encode(out), err
	case relayAwait:
		ctx, cancel := context.WithTimeout(ctx, relayWait)
		defer cancel()
		_ = g.Await(ctx, func() bool { return g.Status().Applied > q.numbers[0] })
		return appendNumbers(out, g.Status().Applied), nil
	case relayPromotion:
		index, term, hash, err := g.BeforePromotion()
		if errors.Is(err, raft.ErrCompacted) { // the response encodes ErrCompacted as index 0
			err = nil
		}
		return appendNumbers(out, index, term, hash), err
	case relayExport:
		return n.lendExport(ctx, g, out)
	case relayCopy:
		return n.appendCopy(out, g, q.numbers[0], q.numbers[1])
	case relayRetention:
		return n.retentionOf(g, out)
	}
	return nil, errNoRelay
}

// readReplica reads entries for a standby or backup from the local replica, and fails if that is
// discarded meanwhile.
func (g *Group) readReplica(index, term, hash uint64, bytesMax int) (r LinkRead, err error) {
	if g.HasReplica() {
		if r, err = g.ReadLink(index, term, hash, bytesMax); g.HasReplica() {
			return r, err
		}
	}
	return LinkRead{}, errNoReplica
}

func (r *LinkRead) encode(out []byte) []byte {
	out = appendNumbers(out, uint64(r.Status), r.Applied, uint64(r.Stamp), r.First, r.Term, r.Hash, uint64(len(r.Entries)))
	for _, e := range r.Entries {
		out = appendBytes(appendNumbers(out, e.Index, e.Term, e.Hash, e.Fingerprint, bit(e.Printed), bit(e.Own)), e.Data)
	}
	return out
}

func decodeLinkRead(r *reader) (LinkRead, error) {
	x := LinkRead{
		Status:  ReadStatus(r.uvarint()),
		Applied: r.uvarint(),
		Stamp:   int64(r.uvarint()),
		First:   r.uvarint(),
		Term:    r.uvarint(),
		Hash:    r.uvarint(),
	}
	for range r.count(uint64(len(r.b))) {
		e := LinkEntry{
			Index:       r.uvarint(),
			Term:        r.uvarint(),
			Hash:        r.uvarint(),
			Fingerprint: r.uvarint(),
			Printed:     r.uvarint() != 0,
			Own:         r.uvarint() != 0,
		}
		if data := r.bytes(); !e.Own {
			e.Data = data
		}
		x.Entries = append(x.Entries, e)
	}
	return x, r.end()
}

// LinkLog is a group's log for standbys and backups, on whichever nodes its replicas are. It is
// safe from any goroutine.
type LinkLog struct {
	n *Node
	g *Group
}

// LinkLog returns a group's log for standbys and backups, even if this node has no replica of it.
func (n *Node) LinkLog(g *Group) LinkLog { return LinkLog{n, g} }

// Status returns the group's status as this node sees it.
func (l LinkLog) Status() Status { return l.g.Status() }

// Changed returns a channel that is closed when the group's status changes.
func (l LinkLog) Changed() <-chan struct{} { return l.g.Changed() }

// Committed returns the group's commit index as a majority confirms it; see Group.Committed.
func (l LinkLog) Committed(ctx context.Context) (uint64, error) { return l.g.Committed(ctx) }

// Now returns the group's cluster time, or the system group's without a replica.
func (l LinkLog) Now() time.Time {
	if l.g.HasReplica() {
		return l.g.Now()
	}
	return l.n.all()[0].Now()
}

// others returns the other nodes with a replica, the leader first.
func (l LinkLog) others(s Status) (ids []uint64) {
	for _, id := range slices.Concat([]uint64{s.Leader}, s.Voters, s.Learners) {
		if id != 0 && id != l.n.opts.NodeID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReadLink returns the applied entries after a position. It calls Read without a deadline.
func (l LinkLog) ReadLink(index, term, hash uint64, bytesMax int) (LinkRead, error) {
	return l.Read(l.n.ctx, index, term, hash, bytesMax)
}

// Read returns the applied entries after a position, from any replica that has them. A bytesMax of
// 0 may return none. The status is ReadPurged only if a majority of the voters lacks them, and no
// replica that answers has them. Errors: the log cannot be read, or too few replicas answer.
func (l LinkLog) Read(ctx context.Context, index, term, hash uint64, bytesMax int) (LinkRead, error) {
	best, err := l.g.readReplica(index, term, hash, bytesMax)
	if best.Status != ReadPurged && !errors.Is(err, errNoReplica) {
		return best, err
	}
	s, purged := l.g.Status(), 0
	if best.Status == ReadPurged && slices.Contains(s.Voters, l.n.opts.NodeID) {
		purged++
	}
	for _, id := range l.others(s) {
		r, failure := l.readAt(ctx, id, [...]uint64{index, term, hash, uint64(bytesMax)})
		switch {
		case r.Status == ReadEntries, r.Status == ReadMismatch:
			return r, nil
		case r.Status == ReadAhead, r.Status == ReadPurged && best.Status != ReadAhead:
			best = r
		case failure != nil:
			err = failure
		}
		if slices.Contains(s.Voters, id) && r.Status == ReadPurged {
			purged++
		}
	}
	if best.Status == ReadAhead || (best.Status == ReadPurged && purged > len(s.Voters)/2) {
		return best, nil
	}
	return LinkRead{}, l.unanswered(err)
}

func (l LinkLog) unanswered(cause error) error {
	if cause == nil || errors.Is(cause, errNoReplica) {
		cause = ErrNoLeader
	}
	return fmt.Errorf("group %d: %w: %w", l.g.id, ErrNotRelayed, cause)
}

func (l LinkLog) readAt(ctx context.Context, node uint64, numbers [4]uint64) (LinkRead, error) {
	answer, err := l.n.relay(ctx, node, relayed{verb: relayRead, group: l.g.id, numbers: numbers}, relayTimeout)
	if err != nil {
		return LinkRead{}, err
	}
	r, err := decodeLinkRead(answer)
	if err != nil {
		return LinkRead{}, err
	}
	return r, nil
}

// AwaitEntry returns when Read has an entry after index, or when ctx ends.
func (l LinkLog) AwaitEntry(ctx context.Context, index uint64) {
	for ctx.Err() == nil {
		changed, s := l.g.Changed(), l.g.Status()
		var again <-chan time.Time
		switch {
		case s.Applied > index:
			return
		case s.Remote && s.Leader != 0:
			applied, err := l.awaitLeader(ctx, s.Leader, index)
			if applied > index {
				return
			} else if err == nil {
				continue
			}
			changed, again = nil, time.After(relayPause)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// awaitLeader lets the leader wait for an entry after index, and returns its applied index. It
// gives up when another node leads.
func (l LinkLog) awaitLeader(ctx context.Context, leader, index uint64) (uint64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		defer panics.Recover(l.n.logger, panics.Link, nil)
		_ = l.g.Await(ctx, func() bool { return l.g.Status().Leader != leader })
	}()
	answer, err := l.n.relay(ctx, leader, relayed{verb: relayAwait, group: l.g.id, numbers: [4]uint64{index}}, relayWait+relayTimeout)
	if err != nil {
		return 0, err
	}
	return answer.uvarint(), nil
}

// BeforePromotion returns the position just before the group's promotion, from a replica whose log
// reaches back that far. It fails if no replica answers, and with raft.ErrCompacted if none that
// answers has such a log.
func (l LinkLog) BeforePromotion(ctx context.Context) (index, term, hash uint64, err error) {
	for _, id := range append([]uint64{l.n.opts.NodeID}, l.others(l.g.Status())...) {
		r, failure := l.n.relay(ctx, id, relayed{verb: relayPromotion, group: l.g.id}, relayTimeout)
		if failure == nil {
			if index, term, hash = r.uvarint(), r.uvarint(), r.uvarint(); index != 0 {
				return index, term, hash, r.end()
			}
			failure = raft.ErrCompacted
		}
		if !errors.Is(err, raft.ErrCompacted) {
			err = failure
		}
	}
	return 0, 0, 0, l.unanswered(err)
}
