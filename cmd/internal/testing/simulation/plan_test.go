package simulation

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// A Shape builds and starts the clusters of a simulation, and returns when they are ready.
type Shape func(w *World)

// A Workload starts clients.
type Workload func(w *World) Clients

// Clients are a running workload.
type Clients interface {
	// AwaitProgress returns once the clients have been served anew, and otherwise ends the run.
	AwaitProgress()
	// Finish stops the clients, and fails the run if a guarantee to them was broken.
	Finish()
}

// A Fault injects a failure into a simulation, and returns the function that ends the failure. It
// makes its choices with random, and records them with World.Eventf.
type Fault func(w *World, random *rand.Rand) (end func())

// A Check returns nil if the simulated clusters are in order after all faults and clients have
// ended. It is asked repeatedly, for up to Timeout.
type Check func(w *World) error

// Plan is a scenario with a fixed cluster layout, workloads, faults and checks. Its faults come one
// after the other.
type Plan struct {
	Shape     Shape
	Workloads []Workload
	Faults    []Fault // the seed picks one for each round
	Rounds    int
	Checks    []Check
}

// Run runs the workloads, and injects the faults one at a time. Every fault must leave a quorum
// connected, because the clients must make progress while it lasts.
func (p Plan) Run(w *World) {
	p.Shape(w)
	var all []Clients
	for _, start := range p.Workloads {
		all = append(all, start(w))
	}
	awaitProgress := func() {
		for _, clients := range all {
			clients.AwaitProgress()
		}
	}
	awaitProgress()
	for round := range p.Rounds {
		random := w.Random(fmt.Sprint("round ", round))
		fault := Pick(random, p.Faults)
		time.Sleep(Between(random, 0, time.Second))
		end := fault(w, random)
		time.Sleep(Between(random, 0, 4*time.Second))
		awaitProgress()
		end()
		w.AwaitReady()
	}
	for _, clients := range all {
		clients.Finish()
	}
	w.Check(p.Checks...)
}

// AwaitReady waits until every node is ready.
func (w *World) AwaitReady() {
	w.Await("every node is ready", func() error { return w.Operator.Ready(w.Nodes()...) })
	for _, n := range w.Nodes() {
		n.rebooted = false
		n.lostState = false
	}
}

// Check waits until all checks pass.
func (w *World) Check(checks ...Check) {
	w.Await("the checks pass", func() error {
		for _, check := range checks {
			if err := check(w); err != nil {
				return err
			}
		}
		return nil
	})
}

// Pick returns a random element.
func Pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// Between returns a random duration of at least low and less than high.
func Between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)))
}
