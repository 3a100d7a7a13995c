package httpauth

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// cachedMax limits the decisions that a node caches.
const cachedMax = 10_000

// cacheKey is the salted hash of a request, which may contain a password.
type cacheKey [sha256.Size]byte

type cached struct {
	decision
	at time.Time
}

// cache keeps the service's decisions for a fixed time. A full cache drops the key that it got
// first.
type cache struct {
	lifetime time.Duration
	salt     string

	mu      sync.Mutex
	entries map[cacheKey]cached
	order   []cacheKey // the keys of entries, oldest first
}

func newCache(lifetime time.Duration) *cache {
	return &cache{lifetime: lifetime, salt: rand.Text(), entries: map[cacheKey]cached{}}
}

func (c *cache) keyOf(path, form string) cacheKey {
	return sha256.Sum256([]byte(c.salt + path + "?" + form))
}

func (c *cache) find(key cacheKey) (decision, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, ok := c.entries[key]
	return entry.decision, ok && time.Since(entry.at) < c.lifetime
}

func (c *cache) add(key cacheKey, d decision) {
	if c.lifetime == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.entries[key]; !known {
		c.order = append(c.order, key)
	}
	c.entries[key] = cached{d, time.Now()}
	if len(c.order) > cachedMax {
		delete(c.entries, c.order[0])
		c.order = c.order[1:]
	}
}
