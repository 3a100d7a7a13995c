package replication

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

// fetchedBytes bounds the entries that a group keeps in memory in place of damaged ones.
const fetchedBytes = 16 << 20

var (
	errNoPeerAnswers = errors.New("no other replica responds")
	errEntryGone     = errors.New("the other replicas do not have the entry")
	errCopiesDamaged = errors.New("no reachable replica has the entry intact")
)

// unreadable reports whether the error of a read means that the log has the entry, but cannot read it.
func unreadable(err error) bool {
	return err != nil && !errors.Is(err, raft.ErrCompacted) && !errors.Is(err, raft.ErrUnavailable) && !errors.Is(err, log.ErrBounds)
}

// fetchedEntries has other replicas' copies of damaged entries. Safe from any goroutine.
type fetchedEntries struct {
	mu      sync.Mutex
	entries map[uint64]*pb.Entry
	bytes   int
}

func (f *fetchedEntries) put(e *pb.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.entries == nil || f.bytes > fetchedBytes {
		f.entries = map[uint64]*pb.Entry{}
		f.bytes = 0
	}
	f.entries[e.GetIndex()] = e
	f.bytes += weightOf(e)
}

// weightOf returns the approximate memory of an entry.
func weightOf(e *pb.Entry) int { return len(e.Data) + 256 }

func (f *fetchedEntries) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries = nil
}

// fetchedEntry returns the copy of an entry that has been fetched, or nil.
func (g *Group) fetchedEntry(index uint64) *pb.Entry {
	term, err := g.log.Term(index)
	g.fetched.mu.Lock()
	defer g.fetched.mu.Unlock()
	if e := g.fetched.entries[index]; err != nil || e.GetTerm() == term {
		return e
	}
	return nil
}

// fetchEntry returns a damaged entry from the other replicas. An entry with the same index and term is
// the same entry, whether or not it is committed. Safe from any goroutine.
func (n *Node) fetchEntry(g *Group, index uint64) (*pb.Entry, error) {
	if e := g.fetchedEntry(index); e != nil {
		return e, nil
	}
	if n.log == nil { // a Manual node cannot wait for responses
		return nil, errNoPeerAnswers
	}
	own, err := n.log.Group(g.id).Copy(index)
	if err != nil {
		return nil, err
	}
	copies := []log.Copy{own}
	peers := n.otherReplicas(g)
	answers := 0
	e := log.Merge(index, copies)
	for i := 0; e == nil && i < len(peers); i++ {
		r, err := n.relay(n.ctx, peers[i], relayed{verb: relayCopy, group: g.id, numbers: [4]uint64{index, own.Term}}, relayTimeout)
		if answered(err) {
			answers++
		}
		if err == nil {
			copies = append(copies, decodeCopy(r))
			e = log.Merge(index, copies)
		}
	}
	switch {
	case e != nil:
		g.fetched.put(e)
		return e, nil
	case answers == 0 && len(peers) > 0:
		return nil, errNoPeerAnswers
	case answers == len(peers) && len(copies) == 1:
		return nil, errEntryGone
	}
	return nil, errCopiesDamaged
}

// answered reports whether the result of a relayed request came from the peer.
func answered(err error) bool {
	return err == nil || errors.Is(err, errNoRelay) || errors.As(err, new(relayRefusal))
}

// otherReplicas returns the group's other members, the one that was heard last first.
func (n *Node) otherReplicas(g *Group) []uint64 {
	s := g.Status()
	ids := slices.DeleteFunc(slices.Concat(s.Voters, s.Learners), func(id uint64) bool { return id == n.opts.NodeID })
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(n.heard(b), n.heard(a)) })
	return ids
}

// appendCopy answers a request for an entry. Term 0 asks for the committed one.
func (n *Node) appendCopy(out []byte, g *Group, index, term uint64) ([]byte, error) {
	committed := index <= g.Status().Applied
	c, err := n.log.Group(g.id).Copy(index)
	switch {
	case err != nil:
		return nil, err
	case term == 0 && !committed:
		c = log.Copy{} // it may be committed later
	case term != 0 && c.Term != term:
		return nil, errEntryGone
	}
	return appendBytes(appendNumbers(out, bit(c.Payload != nil), c.Term, uint64(c.Type), uint64(c.Size), uint64(c.CRC)), c.Payload), nil
}

func decodeCopy(r *reader) log.Copy {
	present := r.uvarint() != 0
	c := log.Copy{Term: r.uvarint(), Type: pb.EntryType(r.uvarint()), Size: int(r.uvarint()), CRC: uint32(r.uvarint())}
	if payload := r.bytes(); present && !r.failed {
		c.Payload = append([]byte{}, payload...)
	}
	return c
}

// readFetched is ReadEntry after the log has failed with cause.
func (g *Group) readFetched(index uint64, offset, size int, cause error) ([]byte, error) {
	if !unreadable(cause) {
		return nil, cause
	}
	e, err := g.env.fetchEntry(g, index)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cause, damage.ErrNoCopy)
	}
	if offset < 0 || size < 0 || size > len(e.Data)-offset {
		return nil, log.ErrBounds
	}
	return e.Data[offset : offset+size : offset+size], nil
}

// readEntries is the log's Entries, but fetches damaged entries. It must not run in the group's goroutine.
func (g *Group) readEntries(lo, hi, size uint64) ([]*pb.Entry, error) {
	entries, err := g.entriesAtHand(lo, hi, size)
	if unreadable(err) {
		if e, _ := g.env.fetchEntry(g, lo); e != nil {
			return []*pb.Entry{e}, nil
		}
	}
	return entries, err
}

// entriesAtHand is the log's Entries with the fetched copies of damaged entries. The result ends before
// an entry that has none, and is an error if that is the first.
func (g *Group) entriesAtHand(lo, hi, size uint64) ([]*pb.Entry, error) {
	entries, err := g.log.Entries(lo, hi, size)
	if !unreadable(err) {
		return entries, err
	}
	for index, total := lo, uint64(0); index < hi; index++ {
		e := g.fetchedEntry(index)
		if one, err := g.log.Entries(index, index+1, 0); err == nil {
			e = one[0]
		}
		if e == nil {
			break
		}
		total += uint64(weightOf(e))
		if total > size && index > lo {
			break
		}
		entries = append(entries, e)
	}
	if entries == nil {
		return nil, err
	}
	return entries, nil
}
