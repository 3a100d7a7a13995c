package route

// The limits of the route cache. A routing key has at most 255 bytes, so the keys take at most 4
// MiB.
const (
	cacheKeysMax = 16384
	cacheIDsMax  = 1 << 20 / 4 // 1 MiB of queue ids
)

// span is a cached routing result: the queue ids in ids[from:to], and the work that finding them
// took.
type span struct{ from, to, steps int }

// cache remembers results by exchange and routing key; any change of a binding drops all of it.
// Results that depend on headers never enter.
type cache struct {
	ids  []uint32
	keys int
	warm []*exchange // the exchanges that have cached results
}

func (c *cache) get(x *exchange, key []byte) (ids []uint32, steps int, ok bool) {
	s, ok := x.whole, x.hasAll
	if !ok {
		s, ok = x.cached[string(key)]
	}
	return c.ids[s.from:s.to], s.steps, ok
}

// put caches a result for one routing key, or for all keys unless byKey is set. A full cache is
// emptied first.
func (c *cache) put(x *exchange, key []byte, byKey bool, ids []uint32, steps int) {
	if len(ids) > cacheIDsMax {
		return
	}
	if c.keys == cacheKeysMax || len(c.ids)+len(ids) > cacheIDsMax {
		c.drop()
	}
	s := span{len(c.ids), len(c.ids) + len(ids), steps}
	c.ids = append(c.ids, ids...)
	c.keys++
	if !x.warm {
		x.warm = true
		c.warm = append(c.warm, x)
	}
	if !byKey {
		x.whole = s
		x.hasAll = true
		return
	}
	if x.cached == nil {
		x.cached = make(map[string]span)
	}
	x.cached[string(key)] = s
}

// drop empties the cache.
func (c *cache) drop() {
	for _, x := range c.warm {
		x.cached = nil
		x.hasAll = false
		x.warm = false
	}
	clear(c.warm)
	c.warm = c.warm[:0]
	c.ids = c.ids[:0]
	c.keys = 0
}
