package liveheap

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strconv"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Heap is the part of a node's heap that survives garbage collection.
type Heap struct {
	Bytes   float64
	Objects float64
}

var heapStatistics = regexp.MustCompile(`(?s)\n# HeapAlloc = (\d+)\n.*\n# HeapObjects = (\d+)\n`)

// Measure collects the node's garbage and returns the remainder.
//
// It uses the statistics in the profile, which Go reads before it writes the profile. /metrics would
// also count the profile's own garbage, which grows with each sampled stack and looks like a leak.
func Measure(ctx context.Context, n *harness.Node) (heap Heap, err error) {
	var profile []byte
	for range 2 { // emptying a sync.Pool takes two collections
		if profile, err = n.Do(ctx, http.MethodGet, "/debug/pprof/heap?gc=1&debug=1", nil); err != nil {
			return Heap{}, err
		}
	}
	match := heapStatistics.FindSubmatch(profile)
	if match == nil {
		return Heap{}, fmt.Errorf("node %d: the heap profile lacks HeapAlloc or HeapObjects", n.ID)
	}
	if heap.Bytes, err = strconv.ParseFloat(string(match[1]), 64); err != nil {
		return Heap{}, err
	}
	heap.Objects, err = strconv.ParseFloat(string(match[2]), 64)
	return heap, err
}
