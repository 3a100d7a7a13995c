package simulation

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

const (
	localDelay   = 500 * time.Microsecond // between the machines of a site, and to clients
	remoteDelay  = 10 * time.Millisecond  // between sites
	pollInterval = 250 * time.Millisecond

	// lingerTime is how long a goroutine may outlast its node. net/http finishes dials and handlers
	// after their client or server is closed.
	lingerTime = 15 * time.Second

	// Timeout is the simulated time within which a system without faults must reach a goal.
	Timeout = 2 * time.Minute
)

// World is one run: a network, and the machines on it.
type World struct {
	Network  *simnet.Network
	Operator *Operator
	Clients  *simnet.Host // the machine "clients"
	Sites    []*Site
	Witness  *Witness // nil without automatic failover

	t          *testing.T
	seed       uint64
	began      time.Time
	journal    *journal
	conditions conditions
	authority  *certstest.Authority // nil until a certificate is needed
	workloads  []Clients            // the running workloads of a Catalog
	successors sync.Map             // from a client address of a replaced node to that of the new one
	target     *Site                // see Target
	switching  atomic.Bool          // a switchover has begun, and is not known to have ended
	manual     atomic.Bool          // the operator may have disabled automatic failover
	dnsDelay   atomic.Int64         // the time.Duration that the nodes' lookups take
	losses     []loss
	vhostsMove bool     // vhosts may move, so clients may need any group
	sendBuffer int      // of the nodes' connections, in bytes; 0 is the network's default
	wiretap    *wiretap // nil unless the nodes' writes to clients are recorded
	cleanups   []func()
	running    sync.WaitGroup // servers and processes, including those that have crashed

	mtuNoticed atomic.Int64 // the Unix time by which the nodes must know of every wrong MTU
}

func newWorld(t *testing.T, seed uint64, j *journal) *World {
	w := &World{Network: simnet.New(localDelay), t: t, seed: seed, began: time.Now(), journal: j}
	w.Operator = newOperator(w)
	w.Clients = w.Network.Host("clients")
	w.Clients.SetSendBuffer(math.MaxInt) // client libraries hold a mutex while they write
	return w
}

// Random returns a generator that depends only on the seed and the purpose. Each part of a scenario
// uses its own, so that adding a part does not change the choices of the others.
func (w *World) Random(purpose string) *rand.Rand {
	hash := fnv.New64a()
	hash.Write([]byte(purpose))
	return rand.New(rand.NewPCG(w.seed, hash.Sum64()))
}

// Nodes returns the nodes of all sites, including those that are down.
func (w *World) Nodes() (all []*Node) {
	for _, s := range w.Sites {
		all = append(all, s.Nodes...)
	}
	return all
}

// Target returns the site that the next fault strikes: the first, unless a random scenario has
// chosen another.
func (w *World) Target() *Site { return cmp.Or(w.target, w.Sites[0]) }

// Eventf adds a line to the schedule that a failure prints.
func (w *World) Eventf(format string, args ...any) {
	w.journal.event(w.elapsed(), fmt.Sprintf(format, args...))
}

// elapsed returns the time since the run began, also to a caller whose clock drifts.
func (w *World) elapsed() time.Duration { return replay.TrueNow().Sub(w.began) }

// Errorf fails the run, which continues. Any goroutine may call it.
func (w *World) Errorf(format string, args ...any) {
	w.t.Helper()
	w.Eventf("FAILURE: "+format, args...)
	w.t.Errorf(format, args...)
}

// Must ends the run as a failure if a step has returned an error.
func (w *World) Must(step string, err error) {
	w.t.Helper()
	if err != nil {
		w.Errorf("%s: %v", step, err)
		w.t.FailNow()
	}
}

// Await waits until check returns nil. After Timeout it ends the run with the last error.
func (w *World) Await(goal string, check func() error) {
	w.t.Helper()
	end := time.Now().Add(Timeout)
	err := check()
	for err != nil && time.Now().Before(end) {
		time.Sleep(pollInterval)
		err = check()
	}
	w.Must(fmt.Sprintf("waited %v until %s", Timeout, goal), err)
	w.Eventf("%s", goal)
}

// Certificate issues a certificate for a machine. Its files are in a real temporary directory.
func (w *World) Certificate(machine string) certs.Files {
	if w.authority == nil {
		w.authority = certstest.NewLasting(w.t, 365*24*time.Hour)
	}
	files, _ := w.authority.IssueFor(machine, machine)
	return files
}

// Serve runs an HTTP server on a machine, such as a witness, until the simulation ends.
func (w *World) Serve(machine, address string, handler http.Handler) {
	l, err := w.Network.Host(machine).Listen("tcp", address)
	w.Must("start a server on "+machine, err)
	server := &http.Server{Handler: handler}
	w.running.Go(func() { _ = server.Serve(l) }) // until Close
	w.Cleanup(func() { _ = server.Close() })
}

// dialAsClient connects from the machine "clients", for which the name of a replaced node leads to
// its successor.
func (w *World) dialAsClient(ctx context.Context, network, address string) (net.Conn, error) {
	if next, replaced := w.successors.Load(address); replaced {
		return w.dialAsClient(ctx, network, next.(string))
	}
	return w.Clients.DialContext(ctx, network, address)
}

// Cleanup registers a function that runs when the simulation ends, before those registered earlier.
func (w *World) Cleanup(f func()) { w.cleanups = append(w.cleanups, f) }

func (w *World) close() {
	w.Eventf("the run ends")
	if w.t.Failed() {
		w.Clients.Crash() // clients might otherwise wait forever for a reply
	}
	for _, f := range slices.Backward(w.cleanups) {
		f()
	}
	w.running.Wait()
	time.Sleep(lingerTime)
}
