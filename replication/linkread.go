package replication

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// ReadStatus is the outcome of a standby's read of a group's log.
type ReadStatus uint8

// The outcomes of a read.
const (
	ReadEntries  ReadStatus = iota + 1 // success, with the entries after the reader's position if there are any
	ReadPurged                         // this node has deleted the entries after the reader's position
	ReadMismatch                       // this log has another term or rolling hash at the reader's position
	ReadAhead                          // the reader's position is beyond this node's applied index
)

// LinkEntry is one committed entry of a group's log.
type LinkEntry struct {
	Index, Term uint64
	Own         bool   // an empty or membership entry of Raft's, which has no data and changes no state
	Data        []byte // must not be changed
	Hash        uint64 // the rolling hash of the log up to and including this entry
	// Fingerprint is the state's fingerprint after this entry. It is valid only if Printed is set.
	Fingerprint uint64
	Printed     bool
}

// LinkRead is the result of ReadLink.
type LinkRead struct {
	Status     ReadStatus
	Applied    uint64 // the last entry that this node has applied, and its stamp (Unix ms)
	Stamp      int64
	First      uint64 // the oldest entry that this node can serve
	Term, Hash uint64 // for ReadMismatch, this log's values at the reader's position
	Entries    []LinkEntry
}

// ReadLink returns the applied entries after a position in the group's log, up to bytesMax bytes,
// but at least one if there is any. The position is an entry's index, term and rolling hash. In a
// promoted group, the entries before the promotion belong to another cluster's history and count as
// purged. A bytesMax of 0 only compares the position. Safe from any goroutine.
//
// It fails if the log cannot be read, because it is damaged or the node is stopping.
func (g *Group) ReadLink(index, term, hash uint64, bytesMax int) (LinkRead, error) {
	applied, _ := g.machine.RollingHash()
	first, err := g.log.FirstIndex()
	if err != nil {
		return LinkRead{}, fmt.Errorf("group %d: %w", g.id, err)
	}
	_, _, since := g.machine.Standing()
	first = max(first, since)
	r := LinkRead{Status: ReadEntries, Applied: applied, Stamp: g.machine.Stamp(), First: first}
	switch {
	case index+1 < first:
		r.Status = ReadPurged
		return r, nil
	case index > applied:
		r.Status = ReadAhead
		return r, nil
	}
	err = g.readAfter(&r, index, term, hash, bytesMax)
	if errors.Is(err, raft.ErrCompacted) { // the log was truncated during the read
		return LinkRead{Status: ReadPurged, Applied: applied, Stamp: r.Stamp, First: index + 2}, nil
	}
	if err != nil {
		return LinkRead{}, fmt.Errorf("group %d: read the log after entry %d: %w", g.id, index, err)
	}
	return r, nil
}

func (g *Group) readAfter(r *LinkRead, index, term, hash uint64, bytesMax int) (err error) {
	if r.Term, err = g.log.Term(index); err != nil {
		return err
	}
	if r.Hash, err = g.hashes.at(g, index); err != nil {
		return err
	}
	if r.Term != term || r.Hash != hash {
		r.Status = ReadMismatch
		return nil
	}
	if index == r.Applied || bytesMax == 0 {
		return nil
	}
	if err := g.syncForReader(); err != nil {
		return err
	}
	entries, err := g.readEntries(index+1, r.Applied+1, uint64(bytesMax))
	if err != nil {
		return err
	}
	r.Entries = make([]LinkEntry, len(entries))
	for i, e := range entries {
		hash += g.entryHash(e)
		x := LinkEntry{Index: e.GetIndex(), Term: e.GetTerm(), Own: own(e), Hash: hash}
		if !x.Own {
			x.Data = e.GetData()
		}
		x.Fingerprint, x.Printed = g.hashes.print(x.Index)
		r.Entries[i] = x
	}
	g.hashes.note(entries[len(entries)-1].GetIndex(), hash)
	return nil
}

// BeforePromotion returns the position just before the promotion's entry in the group's log, so a
// read from there starts with that entry. It fails if the group was never promoted, and with
// raft.ErrCompacted if that part of the log is deleted.
func (g *Group) BeforePromotion() (index, term, hash uint64, err error) {
	_, _, since := g.machine.Standing()
	if since == 0 {
		return 0, 0, 0, fmt.Errorf("group %d was never promoted", g.id)
	}
	index = since - 1
	if term, err = g.log.Term(index); err == nil {
		hash, err = g.hashes.at(g, index)
	}
	if err != nil {
		return 0, 0, 0, fmt.Errorf("group %d: the log before its promotion at entry %d: %w", g.id, since, err)
	}
	return index, term, hash, nil
}

// own reports whether Raft itself created an entry: it is empty, or a membership change.
func own(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 }

// entryHash returns an entry's contribution to the rolling hash.
func (g *Group) entryHash(e *pb.Entry) uint64 {
	if own(e) {
		return g.env.opts.Codec.Hash(e.GetIndex(), e.GetTerm(), nil)
	}
	return g.env.opts.Codec.Hash(e.GetIndex(), e.GetTerm(), e.GetData())
}

const (
	hashMarksMax = 4096
	hashSpacing  = 1024 // entries between the hashes that are cached while computing an old one
	walkBytes    = 1 << 20
	printsMax    = 1024
)

// hashes caches the rolling hash and the state's fingerprint at some indexes of a group's log.
type hashes struct {
	mu     sync.Mutex
	marks  []hashMark // rolling hashes, sorted by index
	prints []hashMark // recent fingerprints, sorted by index
}

type hashMark struct{ index, hash uint64 }

func byIndex(m hashMark, index uint64) int {
	switch {
	case m.index < index:
		return -1
	case m.index > index:
		return 1
	}
	return 0
}

// note caches the rolling hash at an index.
func (h *hashes) note(index, hash uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i, found := slices.BinarySearchFunc(h.marks, index, byIndex)
	if found {
		return
	}
	if len(h.marks) == hashMarksMax { // the cache is full: drop every second hash
		kept := h.marks[:0]
		for j, m := range h.marks {
			if j%2 == 1 {
				kept = append(kept, m)
			}
		}
		h.marks = kept
		i, _ = slices.BinarySearchFunc(h.marks, index, byIndex)
	}
	h.marks = slices.Insert(h.marks, i, hashMark{index, hash})
}

// applied caches the state's fingerprint at an applied index.
func (h *hashes) applied(index, fingerprint uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.prints); n > 0 && h.prints[n-1].index >= index {
		return
	}
	if len(h.prints) >= printsMax {
		h.prints = h.prints[:copy(h.prints, h.prints[printsMax/2:])]
	}
	h.prints = append(h.prints, hashMark{index, fingerprint})
}

func (h *hashes) print(index uint64) (fingerprint uint64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i, ok := slices.BinarySearchFunc(h.prints, index, byIndex)
	if !ok {
		return 0, false
	}
	return h.prints[i].hash, true
}

// nearest returns the first cached rolling hash at or after index, or else the state machine's
// current one.
func (h *hashes) nearest(g *Group, index uint64) hashMark {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i, _ := slices.BinarySearchFunc(h.marks, index, byIndex); i < len(h.marks) {
		return h.marks[i]
	}
	at, hash := g.machine.RollingHash()
	return hashMark{at, hash}
}

// at returns the rolling hash at an applied index. It starts from the next known hash and subtracts
// the entries in between. That may read much of the log, so intermediate results are cached.
func (h *hashes) at(g *Group, index uint64) (uint64, error) {
	m := h.nearest(g, index)
	for m.index > index {
		from := max(index+1, m.index-min(m.index, hashSpacing)+1)
		hash, err := g.sum(from, m.index)
		if err != nil {
			return 0, err
		}
		m = hashMark{from - 1, m.hash - hash}
		h.note(m.index, m.hash)
	}
	return m.hash, nil
}

// sum returns the contribution of the entries from first to last, inclusive, to the rolling hash.
func (g *Group) sum(first, last uint64) (sum uint64, err error) {
	for first <= last {
		entries, err := g.readEntries(first, last+1, walkBytes)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			sum += g.entryHash(e)
		}
		first += uint64(len(entries))
	}
	return sum, nil
}
