package route

// Deduplicate makes an exchange stop duplicates. cache identifies its keys, and must not be 0.
func (r *Router) Deduplicate(name string, cache uint32) {
	if x := r.exchanges[name]; x != nil && x.keyCache != cache {
		x.keyCache = cache
		r.cache.drop()
	}
}

// Screen sets the function that each deduplicating exchange calls, in no particular order, for the
// following messages. If it returns true, the exchange has no route. nil lets every message pass.
func (r *Router) Screen(isDuplicate func(cache uint32) bool) { r.walk.isDuplicate = isDuplicate }

// stops reports whether a deduplicating exchange stops the message.
func (w *walk) stops(x *exchange) bool {
	w.byHeaders = true
	w.steps += stepsBinding
	return w.isDuplicate != nil && w.isDuplicate(x.keyCache)
}
