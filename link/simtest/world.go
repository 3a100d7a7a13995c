package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/source"
)

const (
	nodes     = 3 // nodes in each cluster
	groups    = 2 // groups at the start of a run
	sourceID  = "the-source"
	standbyID = "the-standby"

	// lagMax is the longest delay, in milliseconds, with which a follower of the primary applies an
	// entry. The first node is the leader.
	lagMax = 4000

	// timeout limits each wait for the standby, in simulated time.
	timeout = 2 * time.Minute
)

// World is a simulated primary and its standby.
type World struct {
	seed    uint64
	rng     *rand.Rand // chooses the events; only the goroutine of Run uses it
	network *network

	mu         sync.Mutex
	jitter     *rand.Rand // chooses the delays
	source     []*sourceGroup
	standby    []*standbyGroup
	listed     [nodes]int           // the number of groups that each node of the standby has replayed
	apart      map[[2]int]bool      // nodes of the standby that do not reach one another
	lags       [nodes]time.Duration // the longest delay with which each node of the primary applies an entry
	alone      [nodes]bool          // the primary's nodes that are partitioned from their peers
	stopped    [nodes]bool          // the primary's nodes that are paused, as by SIGSTOP
	sourceDead bool
	published  int
	err        error

	links      []*link.Link
	conductors []*link.Conductor
	stop       func()

	// Met counts the faults and events of a run, by name.
	Met map[string]int
}

// New starts both clusters. dir is a directory for the run's files.
func New(seed uint64, dir string) (*World, error) {
	w := &World{
		seed:    seed,
		rng:     rand.New(rand.NewPCG(seed, 1)),
		jitter:  rand.New(rand.NewPCG(seed, 2)),
		network: newNetwork(),
		apart:   map[[2]int]bool{},
		Met:     map[string]int{},
	}
	for i := range groups {
		w.source = append(w.source, newSourceGroup())
		w.standby = append(w.standby, newStandbyGroup(i))
	}
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("a token"), 0o600); err != nil {
		return nil, err
	}
	return w, w.start(token)
}

// start runs the servers of the primary's nodes, and the links and conductors of the standby's.
func (w *World) start(token string) error {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var servers []*http.Server
	var addresses []string
	quiet := slog.New(slog.DiscardHandler)
	for node := range nodes {
		address := sourceName(node) + ":7500"
		addresses = append(addresses, address)
		l, listenErr := w.network.Host(sourceName(node)).Listen("tcp", address)
		tokens, tokenErr := source.OpenTokens(platform.Host{}, token, quiet)
		if err := errors.Join(listenErr, tokenErr); err != nil {
			cancel()
			return err
		}
		logs := func() map[uint64]source.Log { return w.logs(node) }
		n := sourceNode{w: w, node: node}
		s := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: source.New(source.Options{
			Node: uint64(node + 1), CurrentLogs: logs, Identity: n.identity, Notes: n, Switch: n, Fence: tokens, Logger: quiet,
		})}
		servers = append(servers, s)
		running.Go(func() { _ = s.Serve(l) })
	}
	for node := range nodes {
		m := member{w, node}
		replicas := map[uint64]link.Replica{}
		for _, g := range m.Groups() {
			replicas[g] = replica{m, g}
		}
		l := link.New(link.Options{
			Host:      platform.Host{Network: w.network.Host(standbyName(node))},
			Addresses: addresses, TokenFile: token, Name: func() string { return "standby" }, Cluster: m.ID,
			Groups: m.Groups(), Replicas: replicas, Active: func() bool { return m.Standing(0).Role != link.Promoted }, Logger: quiet,
		})
		c := link.NewConductor(m, l, quiet)
		w.links = append(w.links, l)
		w.conductors = append(w.conductors, c)
		running.Go(func() { l.Run(ctx) })
		running.Go(func() { c.Run(ctx) })
	}
	w.stop = func() {
		w.heal()
		cancel()
		for _, s := range servers {
			_ = s.Close()
		}
		running.Wait()
		time.Sleep(time.Second) // http.Server.Close does not wait for running handlers
	}
	return nil
}

// fail records the run's first error. w.mu is held.
func (w *World) fail(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf(format, args...)
	}
}

// count adds an event to Met, in which the servers' handlers also count.
func (w *World) count(event string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Met[event]++
}

// after calls do with w.mu held, after a random delay of at most limit.
func (w *World) after(limit time.Duration, do func()) {
	time.AfterFunc(time.Duration(w.jitter.Int64N(int64(limit)+1)), func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		do()
	})
}

// pause sleeps for a random time below limit.
func (w *World) pause(limit time.Duration) {
	w.mu.Lock()
	d := time.Duration(w.jitter.Int64N(int64(limit)))
	w.mu.Unlock()
	time.Sleep(d)
}

// reaches reports whether two nodes of the standby can reach each other. w.mu is held.
func (w *World) reaches(a, b int) bool { return !w.apart[[2]int{min(a, b), max(a, b)}] }

// promotedGroup returns a promoted group of the standby, if there is one. w.mu is held.
func (w *World) promotedGroup() (int, bool) {
	for i, g := range w.standby {
		if g.now.Role == link.Promoted {
			return i, true
		}
	}
	return 0, false
}

// live publishes messages and injects faults for the duration d.
func (w *World) live(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Duration(w.rng.IntN(20)) * time.Millisecond) {
		w.mu.Lock()
		for range w.rng.IntN(4) {
			w.publish(uint64(w.rng.IntN(len(w.source))))
		}
		if w.rng.IntN(20) == 0 {
			w.injectFault()
		}
		if w.seed%4 != 0 && w.rng.IntN(60) == 0 {
			w.grow()
		}
		w.mu.Unlock()
	}
}

// injectFault starts or ends a random fault. w.mu is held.
func (w *World) injectFault() {
	r := road{w.rng.IntN(nodes), w.rng.IntN(nodes)}
	switch w.rng.IntN(8) {
	case 0, 1:
		w.Met["cut roads"]++
		w.network.set(r, true)
	case 2, 3:
		w.network.set(r, false)
	case 4:
		w.Met["broken connections"]++
		w.network.Reset(standbyName(r.standby), sourceName(r.source))
	case 5:
		w.Met["new leaders"]++
		if g, node := w.standby[w.rng.IntN(len(w.standby))], w.rng.IntN(nodes); node != g.without {
			g.leader = node
		}
	case 6:
		w.lags[1+w.rng.IntN(nodes-1)] = time.Duration(1+w.rng.IntN(lagMax)) * time.Millisecond
		a, b := w.rng.IntN(nodes), w.rng.IntN(nodes)
		if pair := [2]int{min(a, b), max(a, b)}; a != b {
			w.Met["nodes apart"]++
			w.apart[pair] = !w.apart[pair]
		}
	case 7:
		w.minority()
	}
}

// minority partitions or pauses at most one node of the primary, and heals the others, so that a
// majority keeps working. w.mu is held.
func (w *World) minority() {
	for n := range nodes {
		w.rejoin(n)
	}
	switch n := w.rng.IntN(nodes); w.rng.IntN(3) {
	case 0:
		w.Met["source nodes alone"]++
		w.alone[n] = true
	case 1:
		w.Met["source nodes stopped"]++
		w.stopped[n] = true
	}
}

// heal ends all faults.
func (w *World) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.apart)
	clear(w.lags[:])
	for n := range nodes {
		w.rejoin(n)
	}
	for s := range nodes {
		for n := range nodes {
			w.network.set(road{n, s}, false)
		}
	}
}

// cutOff cuts every path between the two clusters.
func (w *World) cutOff() {
	for s := range nodes {
		for n := range nodes {
			w.network.set(road{n, s}, true)
		}
	}
}

// await polls a condition with w.mu held. It returns an error on a timeout, or if the run has
// failed.
func (w *World) await(what string, holds func() bool) error {
	for end := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		w.mu.Lock()
		done, err := holds(), w.err
		w.mu.Unlock()
		switch {
		case err != nil:
			return err
		case done:
			return nil
		case time.Now().After(end):
			return errors.New("never: " + what)
		}
	}
}
