package store

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// Replaces reports whether the store has an intact copy of all that a recovery could take from the log's entries
// first to last: their moved contents, and the whole state if the log is complete. It reads the tables that an earlier
// process has written, once. Safe from any goroutine.
func (g *Group) Replaces(first, last uint64) bool {
	const firstLogged = 2 // the first state stands for entry 1
	d := g.db
	d.life.RLock()
	defer d.life.RUnlock()
	if d.closed {
		return false
	}
	at := g.where.Load()
	keys := contentKeys(g.id, at.generation, locRange{firstLoc(first), firstLoc(last + 1)})
	if first <= firstLogged {
		keys = keyRange{dataKey(g.id, 0), filesEnd(g.id)}
	} else if first >= at.floor {
		return true
	}
	overlaps := func(part keyRange) bool {
		return bytes.Compare(part.start, keys.end) < 0 && bytes.Compare(keys.start, part.end) <= 0
	}
	tables := d.tables()
	for _, path := range slices.Sorted(maps.Keys(tables)) {
		if slices.ContainsFunc(tables[path].parts, overlaps) && !d.verifyOnce(path) {
			return false
		}
	}
	return true
}

const (
	// verifiedStreamBytes is how much of its streams HasIntactStreams reads, because checkpoints wait for its caller.
	verifiedStreamBytes = 256 << 20
	// verifyRetry is the time after which it reads them again, if a read has failed without damage.
	verifyRetry = 10 * time.Second
)

var errVerifiedEnough = errors.New("the rest is left to the background check")

// streamsVerified records the calls of HasIntactStreams that have read the files.
type streamsVerified struct {
	mu      sync.Mutex // guards the following fields
	done    bool
	retryAt time.Time
}

// HasIntactStreams reports whether the group's streams have every message. It reads their first 256 MiB once, and turns
// the damaged blocks there into gaps. Safe from any goroutine.
func (g *Group) HasIntactStreams() bool {
	g.db.life.RLock()
	defer g.db.life.RUnlock()
	v := &g.verified
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.done && !g.db.closed && !time.Now().Before(v.retryAt) {
		left := verifiedStreamBytes
		err := g.Files().Check(func(bytes int) error {
			left -= bytes
			if left < 0 {
				return errVerifiedEnough
			}
			return nil
		})
		v.done = err == nil || errors.Is(err, errVerifiedEnough)
		v.retryAt = time.Now().Add(verifyRetry)
	}
	return v.done && g.Files().Missing() == nil
}

func (d *DB) verifyOnce(path string) (intact bool) {
	d.mu.Lock()
	_, damaged := d.damaged[path]
	_, unread := d.unverified[path]
	d.mu.Unlock()
	if damaged || !unread {
		return !damaged
	}
	if err := d.checkFile(path, unpaced()); err != nil {
		if d.uses(path) {
			d.noteFailure(path, err)
		}
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.unverified, path)
	return true
}
