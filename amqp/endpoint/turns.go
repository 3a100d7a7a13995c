package endpoint

import "sync"

// turns is the round-robin queue of stream consumers that may have messages to be sent. It has its
// own lock, which is never held during a call, so a stream may add a consumer from any goroutine.
type turns struct {
	mu    sync.Mutex
	queue []*reader
}

// add appends a stream consumer to the round-robin queue, unless it is queued already.
func (t *turns) add(x *reader) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !x.queued {
		x.queued = true
		t.queue = append(t.queue, x)
	}
}

func (t *turns) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.queue)
}

// take removes and returns the stream consumer that is served next. The queue must not be empty.
func (t *turns) take() *reader {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.queue[0]
	x.queued = false
	t.queue[0] = nil
	t.queue = t.queue[1:]
	return x
}
