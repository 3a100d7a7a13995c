package simulation

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const maintenanceSteps = 3

// maintained are Clients to which a planned operation promises more than a fault does.
type maintained interface {
	// BeginMaintenance says that only planned operations follow, one at a time.
	BeginMaintenance()
}

// runMaintenance runs planned operations on a healthy system, if a workload asks for them. Their steps
// are numbered from first.
func (c Catalog) runMaintenance(w *World, first int) {
	var all []maintained
	for _, clients := range w.workloads {
		if m, ok := clients.(maintained); ok {
			all = append(all, m)
		}
	}
	if len(all) == 0 {
		return
	}
	w.awaitRest()
	for _, m := range all {
		m.BeginMaintenance()
	}
	for number := first; number < first+maintenanceSteps; number++ {
		random := w.Random(fmt.Sprint("step ", number))
		end := beginStep(w, number, random, fitting(w, c.Maintenance))
		time.Sleep(Between(random, 0, stepGap))
		end()
		w.awaitRest()
	}
}

// awaitRest waits until all operations have ended, and the clients are served.
func (w *World) awaitRest() {
	if twoSites(w) {
		w.AwaitPair()
	}
	w.AwaitReady()
	w.Check(vhostMovesEnded, Settled)
	w.awaitProgress()
}

// RestartNode is the operation that stops a node if the may-stop check allows that, and starts it again.
func RestartNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		if err := w.Operator.Get(n, "/health/may-stop", nil); err != nil {
			w.Eventf("%s is not stopped: %v", n.Name, err)
			return nothing
		}
		n.Stop()
		return n.Start
	})
}
