package migration

import (
	"encoding/json"
	"math"
)

// This file computes how many messages a half can hold.

// unlimited is the capacity of a queue without a length limit.
const unlimited = math.MaxInt32

// limit returns the lowest of a queue's values for a policy's key, and whether there is any.
func (q *queue) limit(key string) (lowest float64, found bool) {
	for name, t := range map[string]table{"x-" + key: q.Arguments, key: q.Policy} {
		var values map[string]any
		if !t.has(name) || json.Unmarshal([]byte(t), &values) != nil {
			continue
		}
		if value, is := values[name].(float64); is && value >= 0 && (!found || value < lowest) {
			lowest, found = value, true
		}
	}
	return lowest, found
}

// capacity returns the number of messages of a size that fit into the queue. The size 0 is unknown.
func (q *queue) capacity(messageBytes int) int {
	capacity := float64(unlimited)
	if length, found := q.limit("max-length"); found {
		capacity = min(capacity, length)
	}
	if bytes, found := q.limit("max-length-bytes"); found && messageBytes == 0 {
		capacity = 1
	} else if found {
		capacity = min(capacity, bytes/float64(messageBytes))
	}
	return max(int(capacity), 1)
}

// averageBytes returns the size of the queue's ready messages, or 0 if it is unknown.
func (q *queue) averageBytes() int {
	if q == nil || q.Ready == 0 || q.ReadyBytes == nil {
		return 0
	}
	return *q.ReadyBytes/q.Ready + 1
}

// hurried reports whether the queue may drop a message that is forwarded a second late.
func (q *queue) hurried() bool {
	ttl, expires := q.limit("message-ttl")
	return (expires && ttl < float64(ShortTTL.Milliseconds())) || q.capacity(1) < PrefetchDefault
}
