package identity

import (
	"crypto/sha256"
	"encoding/binary"
	"runtime"
	"sync"
	"weak"
)

// shared is a cache of immutable values that are expensive to make or to keep. It holds them by
// weak pointers, only while they are in use elsewhere, so it needs no limit and no expiry. The zero
// value is an empty cache. It is safe from any goroutine.
type shared[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]weak.Pointer[V]
}

// find returns the value for a key, or nil.
func (s *shared[K, V]) find(key K) *V {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key].Value()
}

// add stores a value, unless the key already has one. It returns the value that the key has now.
func (s *shared[K, V]) add(key K, value *V) *V {
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.values[key].Value(); earlier != nil {
		return earlier
	}
	if s.values == nil {
		s.values = map[K]weak.Pointer[V]{}
	}
	s.values[key] = weak.Make(value)
	runtime.AddCleanup(value, s.forget, key)
	return value
}

// forget removes a key whose value has been collected.
func (s *shared[K, V]) forget(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[key].Value() == nil {
		delete(s.values, key)
	}
}

// obtain returns the value for a key, and calls create without a lock if there is none. A nil
// result of create is returned, but not stored.
func (s *shared[K, V]) obtain(key K, create func() *V) *V {
	if value := s.find(key); value != nil {
		return value
	}
	value := create()
	if value == nil {
		return nil
	}
	return s.add(key, value)
}

// digest is the hash of a list of strings, used as a cache key.
type digest [sha256.Size]byte

func digestOf(texts ...string) digest {
	size := 0
	for _, text := range texts {
		size += binary.MaxVarintLen32 + len(text)
	}
	all := make([]byte, 0, size)
	for _, text := range texts {
		all = binary.AppendUvarint(all, uint64(len(text)))
		all = append(all, text...)
	}
	return sha256.Sum256(all)
}
