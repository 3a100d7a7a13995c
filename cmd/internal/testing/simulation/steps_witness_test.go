package simulation

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

const (
	failoverPath = "/api/link/failover/"

	// failoverBound is the time from the loss of a primary to its standby's first confirm.
	failoverBound = 5 * time.Second
	// quorumFailoverBound is the time limit for the standby's first confirm if one of the failed
	// primary's three nodes still responds.
	quorumFailoverBound = 6 * time.Second
	// replyTime is the time in which clients receive the replies that are under way.
	replyTime = 100 * time.Millisecond
)

// startWitnessedSites returns a protected pair with one data group.
func startWitnessedSites(w *World, nodes int) linkedSites {
	return addLinkedSites(w, nodes, nodes, 1).withMemoryStore().start().protect()
}

func (p linkedSites) withMemoryStore() linkedSites { return p.withStore(witness.NewMemory()) }

// withStore serves a witness, and configures the nodes to use it.
func (p linkedSites) withStore(store http.Handler) linkedSites {
	p.Serve(WitnessName, witnessPort, store)
	for _, n := range p.Nodes() {
		n.Config.Witness = "consul+http://" + WitnessName + witnessPort + "/simulation"
	}
	return p
}

// protect enables automatic failover. From then on the run fails if both sites are active.
func (p linkedSites) protect() linkedSites {
	p.enableFailover()
	primary, standby := slices.Clone(p.primary.Nodes), slices.Clone(p.standby.Nodes)
	p.Cleanup(repeatInBackground(pollInterval, func() {
		if anyActive(standby) && anyActive(primary) && anyActive(standby) {
			p.Errorf("both sites pass /health/active")
		}
	}))
	return p
}

func (p linkedSites) enableFailover() {
	p.t.Helper()
	p.primary.contact().awaitSubmit(http.MethodPost, failoverPath+"enable", "{}")
	p.awaitProtection()
}

func (p linkedSites) awaitProtection() {
	p.t.Helper()
	p.AwaitProtected(p.primary)
	p.AwaitProtected(p.standby)
}

// repeatInBackground calls f with pauses until stop is called, which waits for the last call.
func repeatInBackground(pause time.Duration, f func()) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for ; !stopped.Load(); time.Sleep(pause) {
			f()
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

func anyActive(nodes []*Node) bool {
	return slices.ContainsFunc(nodes, func(n *Node) bool { return n.shows("/health/active", true) == nil })
}

// startClients starts a load on the default vhost, and waits until it is served.
func (p linkedSites) startClients() *Traffic { return p.startClientsOf("", "orders") }

// startClientsOf starts a load on a queue, and on a second one that keeps its messages.
func (p linkedSites) startClientsOf(vhost, queue string) *Traffic {
	o := trickle(queue)
	o.Queues = append(o.Queues, load.Queue{Name: queue + "-kept", Producers: 1})
	clients := startTrafficAt(p.Nodes(), vhost, o)
	clients.AwaitProgress()
	return clients
}

// isolatePrimary cuts the primary off from the standby, the witness and any further machines.
func (p linkedSites) isolatePrimary(further ...string) (heal func()) {
	return partition(p.World, Names(p.primary.Nodes), slices.Concat(Names(p.standby.Nodes), []string{WitnessName}, further))
}

func (p linkedSites) cutWitnessFrom(nodes []*Node) (heal func()) {
	return partition(p.World, Names(nodes), []string{WitnessName})
}

// staysStandby fails the run if the standby has been promoted when a time has passed.
func (p linkedSites) staysStandby(duration time.Duration) {
	p.t.Helper()
	time.Sleep(duration)
	if l := mustGet[api.Link](p.standby.contact(), "/api/link"); l.Role != api.RoleStandby || l.Generation > 0 {
		p.Errorf("the standby was promoted: %+v", l)
	}
}

// awaitFailover is called after the loss of the primary. The standby must confirm a message within
// the bound, and then serve the clients. They finish, and must have had no later confirm from the
// primary.
func (p linkedSites) awaitFailover(bound time.Duration, clients ...*Traffic) {
	p.t.Helper()
	lost := time.Now()
	time.Sleep(replyTime)
	for _, c := range clients {
		c.History.LoseSite()
	}
	p.Await("the standby admits clients", p.standby.contact().admitsClient)
	promoted := time.Now()
	p.standby.contact().storeWork(1)
	p.wantWithin("the failover", time.Since(lost), bound)
	for _, c := range clients {
		c.AwaitProgress()
		c.Finish()
		if late := c.confirmTimes(p.primary, promoted); len(late) > 0 {
			p.Errorf("the former primary has confirmed %d messages after the failover", len(late))
		}
	}
}

// awaitRejoin waits until the former primary is a protected standby, and returns the new roles.
func (p linkedSites) awaitRejoin() linkedSites {
	p.t.Helper()
	began := time.Now()
	for _, n := range p.primary.Nodes {
		n.awaitText("/api/link", `"role":"standby","cluster"`)
	}
	p.standby.contact().awaitText("/api/link/rejoin", `"state":"done"`)
	p.awaitProtection()
	p.wantWithin("the rejoin", time.Since(began), 2*time.Minute)
	return linkedSites{p.World, p.standby, p.primary}
}

// runCases runs a scenario with each case of a table, in the order of their names.
func runCases[T any](t *testing.T, cases map[string]T, scenario func(*World, T)) {
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) { Run(t, 1, func(w *World) { scenario(w, cases[name]) }) })
	}
}

// dropTraffic cuts one direction between two sets of machines.
func dropTraffic(w *World, from, to []string) (heal func()) {
	w.Eventf("the paths from %v to %v are cut", from, to)
	var heals []func()
	for _, sender := range from {
		for _, receiver := range to {
			heals = append(heals, w.Network.Cut(sender, receiver))
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}
