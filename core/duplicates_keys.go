package core

import (
	"math"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// This file stores the keys that deduplicating exchanges and queues remember. Each key is a row.

const tableKey codec.Table = 51

// The costs of deduplication keys, in steps of the work budget.
const (
	stepsKey = 30 // to hash a header, or to index or unindex a key
	// stepsKeyStored is an upper bound for storing a key, which may displace another.
	stepsKeyStored = 3 * (stepsKey + stepsRow)
)

// sweepMillis is the interval at which expired keys are freed, so that they share a Tick.
const sweepMillis = 1000

type storedKeyRow struct {
	Vhost   uint32
	Order   uint64 // greater than that of the vhost's older keys
	Cache   uint32 // the queue's id, or exchangeRow.Cache
	Number  uint64 // the message that holds a queue's key; 0 for an exchange's key
	Expires int64  // Unix ms; 0 for never
	Digest  string
	Late    int64 // for how many milliseconds the broker had delayed the message of an exchange's key
}

type storedKey struct {
	meta
	storedKeyRow
	cache *keyCache
	timer timer
}

func (k *storedKey) key(dst []byte) []byte { return codec.Key(dst, tableKey, uint64(k.Vhost), k.Order) }

func (k *storedKeyRow) code(c *codec.Coder) {
	c.U32(&k.Vhost)
	c.U64(&k.Order)
	c.U32(&k.Cache)
	c.U64(&k.Number)
	c.I64(&k.Expires)
	c.Text(&k.Digest)
	if c.Tail(k.Late != 0) {
		c.I64(&k.Late)
	}
}

// keyCache has the keys of one exchange or queue.
type keyCache struct {
	series[*storedKey]
	vhost     *vhost
	size      int64 // Ticks free the oldest keys beyond it; 0 once the exchange or queue is deleted
	ttl       int64 // an exchange's x-cache-ttl; 0 for none
	byDigest  map[string]*storedKey
	byMessage map[uint64]*storedKey // only for a queue
}

// vhostKeys has the keys of one vhost.
type vhostKeys struct {
	users                 int // exchanges and queues that deduplicate
	ofExchanges, ofQueues series[*storedKey]
	caches                map[uint32]*keyCache
}

func (s *vhostKeys) lists() [2]*series[*storedKey] {
	return [...]*series[*storedKey]{&s.ofExchanges, &s.ofQueues}
}

func (s *vhostKeys) listOf(k *storedKey) *series[*storedKey] {
	if k.Number == 0 {
		return &s.ofExchanges
	}
	return &s.ofQueues
}

// keyCache returns the cache with an id, and creates it if necessary.
func (v *vhost) keyCache(id uint32) *keyCache {
	if c := v.keys.caches[id]; c != nil {
		return c
	}
	c := &keyCache{vhost: v, byDigest: map[string]*storedKey{}, byMessage: map[uint64]*storedKey{}}
	if v.queue[id] != nil {
		c.size = math.MaxInt64
	}
	if v.keys.caches == nil {
		v.keys.caches = map[uint32]*keyCache{}
	}
	v.keys.caches[id] = c
	return c
}

// liveKey returns a cache's key with the digest, or nil if there is none or it has expired.
func (v *vhost) liveKey(cache uint32, digest string) *storedKey {
	if c := v.keys.caches[cache]; c != nil {
		if k := c.byDigest[digest]; k != nil && (k.Expires == 0 || k.Expires > v.header.Stamp) {
			return k
		}
	}
	return nil
}

func (v *vhost) indexKey(row storedKeyRow) *storedKey {
	k := &storedKey{storedKeyRow: row, cache: v.keyCache(row.Cache)}
	k.timer = timer{Table: tableKey, Vhost: v.Vhost, ID: k.Order, Owner: k}
	v.keys.listOf(k).add(k)
	k.cache.add(k)
	k.cache.byDigest[k.Digest] = k
	if k.Number != 0 {
		k.cache.byMessage[k.Number] = k
	}
	return k
}

// storeKey adds a key as the vhost's newest. The key replaces an outdated one with the same digest,
// or else the oldest one if there is no room.
func (m *Machine) storeKey(v *vhost, row storedKeyRow) {
	switch c := v.keyCache(row.Cache); {
	case c.byDigest[row.Digest] != nil:
		m.dropKey(c.byDigest[row.Digest])
	case int64(c.len()) >= c.size:
		m.dropKey(c.oldest())
	case row.Number == 0 && v.keys.ofExchanges.len() >= m.bounds.exchangeKeys:
		v.noteVhostLimit(&m.work.Limits.ExchangeKeys)
		m.dropKey(v.keys.ofExchanges.oldest())
	}
	for _, list := range v.keys.lists() {
		if list.len() > 0 {
			row.Order = max(row.Order, list.newest().Order+1)
		}
	}
	row.Vhost = v.Vhost
	m.keyChanged(v.indexKey(row))
}

func (m *Machine) dropKey(k *storedKey) {
	k.gone = true
	k.cache.vhost.keys.listOf(k).tidy()
	k.cache.tidy()
	delete(k.cache.byDigest, k.Digest)
	delete(k.cache.byMessage, k.Number)
	m.keyChanged(k)
}

func (m *Machine) keyChanged(k *storedKey) {
	m.steps += stepsKey
	m.touch(k)
	m.schedule(k)
	m.cacheChanged(k.cache.vhost, k.Cache)
}

// cacheChanged must follow a change of a cache's length or size. The timer of the oldest key frees
// any excess.
func (m *Machine) cacheChanged(v *vhost, id uint32) {
	switch c := v.keys.caches[id]; {
	case c == nil:
	case c.len() > 0:
		m.schedule(c.oldest())
	case c.size == 0:
		delete(v.keys.caches, id)
	}
}

// retireCache lets Ticks free the keys of a deleted exchange or queue.
func (m *Machine) retireCache(v *vhost, id uint32) {
	if c := v.keys.caches[id]; c != nil {
		c.size = 0
		m.cacheChanged(v, id)
	}
}

func (k *storedKey) timing() *timer { return &k.timer }

func (k *storedKey) deadline() int64 {
	switch {
	case int64(k.cache.len()) > k.cache.size && k.cache.oldest() == k:
		return 1
	case k.Number != 0: // a queue's key ends with its message
		return 0
	}
	return (k.Expires + sweepMillis - 1) / sweepMillis * sweepMillis
}

func (k *storedKey) due(m *Machine) { m.dropKey(k) }

// releaseKey ends the key that a message holds in its queue, if any.
func (m *Machine) releaseKey(q *queue, r *ready.Ref) {
	if r.Flags&flagNoted != 0 && q.vhost.keys.caches != nil {
		m.dropKeyOf(q, r.Number)
	}
}

func (m *Machine) dropKeyOf(q *queue, number uint64) {
	if c := q.vhost.keys.caches[q.ID]; c != nil && c.byMessage[number] != nil {
		m.dropKey(c.byMessage[number])
	}
}

// passKeyOn lets a message that has a new number keep its key in a queue, unless a purge has voided it.
func (m *Machine) passKeyOn(q *queue, from, to uint64) {
	if c := q.vhost.keys.caches[q.ID]; c != nil && c.byMessage[from] != nil && from > q.KeysAfter {
		k := c.byMessage[from]
		m.storeKey(q.vhost, storedKeyRow{Cache: q.ID, Number: to, Expires: k.Expires, Digest: k.Digest})
	}
}

// voidKeys makes a purged queue ignore its present keys, because a large purge frees them later.
func (q *queue) voidKeys() {
	if c := q.vhost.keys.caches[q.ID]; c != nil && c.len() > 0 {
		q.KeysAfter = c.newest().Number
	}
}

// drainKeys frees the keys of a deleted vhost, and returns false if the entry's budget ran out.
func (m *Machine) drainKeys(v *vhost) bool {
	for _, list := range v.keys.lists() {
		for ; list.len() > 0; m.clearLeft-- {
			if m.clearLeft <= 0 {
				return false
			}
			m.dropKey(list.oldest())
		}
	}
	return true
}

func (m *Machine) loadKey(c *codec.Coder) {
	var row storedKeyRow
	row.code(c)
	if v := m.vhostOf(c, row.Vhost); v != nil {
		v.indexKey(row).stored = true
	}
}

func (e *exporter) exchangeKeys() bool { return e.keys(e.v.keys.ofExchanges.list) }
func (e *exporter) queueKeys() bool    { return e.keys(e.v.keys.ofQueues.list) }

// keys exports the keys of a moving vhost. A fragment needs none, because it does not deduplicate.
func (e *exporter) keys(list []*storedKey) bool {
	if e.Fragmented || e.Scope == ExcerptContents {
		return true
	}
	return byID(e, list, func(k *storedKey) uint64 { return k.Order }, func(k *storedKey) bool {
		e.object(&k.storedKeyRow)
		return true
	})
}

func (in *importer) storedKey() {
	var row storedKeyRow
	if in.row(&row) {
		row.Vhost = in.v.Vhost
		in.m.keyChanged(in.v.indexKey(row))
	}
}
