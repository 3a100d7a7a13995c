package witness

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// Memory stands in for Consul's KV store, so that the demo and the simulation need no server. It
// keeps its keys in memory, which a real witness must not.
type Memory struct {
	mu    sync.Mutex
	index uint64
	keys  map[string]memoryKey
}

// memoryKey is a key in Consul's JSON.
type memoryKey struct {
	Key         string
	Value       []byte
	ModifyIndex uint64
}

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{keys: map[string]memoryKey{}} }

// ServeHTTP implements http.Handler.
func (x *Memory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/v1/kv/")
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	x.mu.Lock()
	defer x.mu.Unlock()
	w.Header().Set("X-Consul-Index", fmt.Sprint(x.index))
	switch key, exists := x.keys[name]; {
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodPut:
		matches := r.URL.Query().Get("cas") == fmt.Sprint(key.ModifyIndex)
		if matches {
			x.index++
			x.keys[name] = memoryKey{name, value, x.index}
		}
		fmt.Fprint(w, matches)
	case exists:
		_ = json.NewEncoder(w).Encode([]memoryKey{key})
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}
