//go:build assertions

package core

// keys checks the indexes of a vhost's deduplication keys, and that no key outlives its message,
// exchange or queue.
func (a *audit) keys(v *vhost, h *holders) {
	users := 0
	owners := map[uint32]bool{}
	for _, x := range v.exchanges {
		users += count(x.Cache != 0)
		owners[x.Cache] = true
	}
	for q := range v.queues.all() {
		users += count(q.deduplicates())
		owners[q.ID] = true
	}
	same(a, v.keys.users, users, "exchanges and queues that deduplicate")
	keys := 0
	for id, c := range v.keys.caches {
		keys += c.len()
		inOrder(a, &c.series, func(k *storedKey) uint64 { return k.Order }, "keys")
		same(a, len(c.byDigest), c.len(), "keys of cache %d", id)
		same(a, c.size > 0, owners[id], "cache %d is in use", id)
		a.must(owners[id] || c.len() > 0, "cache %d is left over", id)
		for number := range c.byMessage {
			a.must(h.noted[id][number] || !owners[id], "queue %d has a key of #%d, which is gone", id, number)
		}
	}
	same(a, v.keys.ofExchanges.len()+v.keys.ofQueues.len(), keys, "keys of the vhost")
	a.must(v.keys.ofExchanges.len() <= a.m.bounds.exchangeKeys, "the exchanges have too many keys")
}
