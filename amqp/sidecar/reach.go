package sidecar

import (
	"time"

	"github.com/understudy-mq/understudy/internal/reach"
)

// reachLasts is how long a greeting proves that a standby can be reached. One probe may fail meanwhile.
const reachLasts = 2*upkeepPause + time.Second

// reviewReach updates the report of the standbys that have greeted the sidecar. x.mu is held.
func (x *nodes) reviewReach() {
	var sites []string
	allServe := true
	for _, n := range x.all {
		allServe = allServe && n.up
		if n.site != "" && n.deployment == x.known && time.Since(n.greetedAt) < reachLasts {
			sites = append(sites, n.site)
		}
	}
	if len(sites) == 0 && x.s.o.NoDiscovery && allServe { // a balancer leads to a standby only after its promotion
		x.reached.Store(nil)
		return
	}
	x.reached.Store(new(reach.Report(sites)))
}

// reachReport returns the value of exact.ReceiptV2.Reached.
func (x *nodes) reachReport() string {
	if report := x.reached.Load(); report != nil {
		return *report
	}
	return ""
}
