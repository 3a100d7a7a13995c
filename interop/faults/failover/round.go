package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	confirmedMin  = 1000 // messages to be confirmed during or after a fault
	steadyMin     = 500  // messages to be confirmed and delivered before a fault
	mixedRate     = 40   // publishes per second and producer of the mixed load
	fellBehindMin = 20   // entries that a node must lack to have fallen behind
)

// result is the outcome of a round.
type result struct {
	number     int
	fault      string
	seed       uint64
	what, bite string
	after      int64 // confirmed since the fault began
	// confirm and delivery are the times from the start of the fault until an unaffected node first
	// confirmed and delivered a new message; 0 if none did.
	confirm, delivery time.Duration
	// pause is the longest time without a confirm on the unaffected nodes. Only some faults measure
	// it.
	pause  time.Duration
	moves  int // finished replica moves, in the grown topology
	report *checker.Report
	mixed  *checker.MixedReport
	err    error
	took   time.Duration
}

// round is one fault under load.
type round struct {
	t       testing.TB
	cluster *harness.Cluster
	sites   *harness.Pair // nil except in the grown topology
	rng     *rand.Rand
	seed    uint64
	fault   fault
	load    *load.Load
	mixed   *load.Load // a second load, whose messages also expire, overflow or are rejected
	residue *residue

	group  uint64 // the group under load
	leader int
	term   uint64

	began       checker.Time // when the fault began, on the history's clock
	beganBreaks int64
	beganCount  int64
	watch       *watch
	noticed     string       // evidence from the fault's own code that it took effect
	healed      checker.Time // when the fault ended; 0 unless the other nodes had to keep confirming
}

// runRound does one fault on a healthy cluster and leaves it healthy.
func runRound(ctx context.Context, t testing.TB, c *harness.Cluster, number int, f fault, seed uint64) result {
	return runRoundAt(ctx, t, c, nil, number, f, seed)
}

// runRoundAt injects one fault under load into a cluster that may have a standby, and leaves it
// healthy.
func runRoundAt(ctx context.Context, t testing.TB, c *harness.Cluster, sites *harness.Pair, number int, f fault, seed uint64) result {
	r := &round{t: t, cluster: c, sites: sites, rng: rand.New(rand.NewPCG(seed, 1)), seed: seed, fault: f}
	res := result{number: number, fault: f.name, seed: seed}
	start := time.Now()
	res.err = r.run(ctx, &res)
	res.took = time.Since(start)
	return res
}

func (r *round) run(ctx context.Context, res *result) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	defer r.load.Stop()
	defer r.mixed.Stop()
	var moves *moving
	if r.sites != nil {
		moves = startMoving(r.cluster, r.group, r.seed)
		defer moves.stop()
		if err := moves.awaitNext(); err != nil {
			return fmt.Errorf("before the fault: %w", err)
		}
		r.hold(ctx, r.upTo(time.Second)) // so that the fault meets any step of the next move
		if err := r.findLeader(); err != nil {
			return err
		}
	}
	victim, what, err := r.fault.do(ctx, r)
	res.what = what
	if r.watch != nil {
		defer r.watch.stop()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("doing %s: %w", r.fault.name, err), r.repair())
	}
	if err := r.recover(); err != nil {
		return err
	}
	r.watch.stop()
	if moves != nil && !r.fault.sites {
		if err := moves.awaitNext(); err != nil {
			return fmt.Errorf("after the fault: %w", err)
		}
	}
	res.moves = moves.stop()
	settled := r.settle(ctx)
	res.report = checker.Check(r.load.History, r.load.Single)
	res.mixed = r.mixed.Mixed()
	res.after = r.load.History.Confirmed() - r.beganCount
	res.confirm, res.delivery = r.firstAfter(victim)
	res.pause = r.longestPause(victim)
	res.bite = r.observedEffects(victim)
	return errors.Join(settled, r.evaluate(res), r.evaluateSites())
}

// evaluate returns the violations of a completed round.
func (r *round) evaluate(res *result) error {
	err := faultsOf(res)
	if prints := r.cluster.Fingerprints(harness.Timeout); prints != nil {
		err = errors.Join(err, fmt.Errorf("fingerprints: %w", prints))
	}
	return err
}

func faultsOf(res *result) error {
	var faults []error
	if !res.report.OK() {
		faults = append(faults, fmt.Errorf("the checker found faults:\n  %s", strings.Join(res.report.Examples, "\n  ")))
	}
	if !res.mixed.OK() {
		faults = append(faults, fmt.Errorf("the checker found faults in the mixed load:\n  %s", strings.Join(res.mixed.Examples, "\n  ")))
	}
	if res.bite == "" {
		faults = append(faults, errors.New("the fault was not seen to bite"))
	}
	if res.after < confirmedMin {
		faults = append(faults, fmt.Errorf("only %d messages were confirmed during and after the fault", res.after))
	}
	return errors.Join(faults...)
}

// mixed returns an error unless every way for a message to end occurred in some checked round. A
// single round may miss the rare ones.
func mixed(results []result) error {
	ends := map[string]int{}
	for _, res := range results {
		if res.mixed == nil {
			continue
		}
		for _, why := range []string{"expired", "maxlen", "rejected", "delivery_limit"} {
			ends[why] += res.mixed.Deaths[why]
		}
		ends["dropped"] += res.mixed.Dropped
		ends["refused"] += res.mixed.Refused
		ends["transactions"] += res.mixed.Batches
	}
	for _, end := range slices.Sorted(maps.Keys(ends)) {
		if ends[end] == 0 {
			return fmt.Errorf("the mixed load was not mixed: of all rounds none saw any %s: %v", end, ends)
		}
	}
	return nil
}

// prepare starts the loads, waits until they run steadily, and records the leader.
func (r *round) prepare(ctx context.Context) error {
	if err := r.cluster.WaitReady(harness.Timeout); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	var err error
	addresses := urls(r.cluster)
	share := 1
	offset := 0
	if r.sites != nil { // twelve processes share the host
		share, offset = 6, 1+r.rng.IntN(6) // both proxies get some of the seven clients
	}
	if r.fault.sites {
		addresses = append(addresses, r.sites.Standby.URLs()...)
	}
	r.load, err = load.Start(ctx, load.Options{
		URLs: addresses, Rate: 400 / share, Seed: r.seed, BothProtocols: true, Offset: offset,
		Queues: []load.Queue{
			{Name: fmt.Sprintf("ordered-%d", r.seed), Producers: 2, Consumers: 1},
			{Name: fmt.Sprintf("shared-%d", r.seed), Producers: 2, Consumers: 2},
		},
	})
	if err != nil {
		return fmt.Errorf("starting the load: %w", err)
	}
	queues, rules := load.Mixture(fmt.Sprint(r.seed))
	r.mixed, err = load.Start(ctx, load.Options{
		URLs: addresses, Rate: mixedRate / share, Prefetch: 10, Seed: r.seed, BothProtocols: true, Queues: queues, Rules: rules,
	})
	if err != nil {
		r.load.Stop()
		return fmt.Errorf("starting the mixed load: %w", err)
	}
	if err = r.steady(ctx); err != nil {
		r.load.Stop()
		r.mixed.Stop()
		return fmt.Errorf("before the fault: %w", err)
	}
	return nil
}

// steady waits until the load runs steadily, and records the leader.
func (r *round) steady(ctx context.Context) (err error) {
	if r.residue, err = leaveResidue(urls(r.cluster), fmt.Sprintf("left-%d", r.seed)); err != nil {
		return err
	}
	if err = r.progress(harness.Timeout, steadyMin); err != nil {
		return err
	}
	if r.group, err = r.cluster.BusiestGroup(ctx); err == nil {
		err = r.findLeader()
	}
	return err
}

func (r *round) findLeader() (err error) {
	r.leader, r.term, err = r.cluster.WaitLeader(r.group, harness.Timeout)
	return err
}

// begin marks the moment of the fault.
func (r *round) begin() {
	r.watch = startWatch(r.cluster, r.group)
	r.beganBreaks, r.beganCount = r.load.Breaks(), r.load.History.Confirmed()
	r.began = r.load.History.Now()
}

// hold waits for d, or until ctx ends.
func (r *round) hold(ctx context.Context, d time.Duration) {
	task.Sleep(ctx, d)
}

func (r *round) upTo(d time.Duration) time.Duration { return time.Duration(r.rng.Int64N(int64(d))) }

// follower picks a node with a replica of the group, other than its leader.
func (r *round) follower() int {
	groups, _ := r.cluster.Node(r.leader).Groups(context.Background()) // without an answer, any member will do
	var others []int
	for _, n := range r.cluster.Members() {
		if voters := groups[r.group].Voters; n.ID != r.leader && (len(voters) < 2 || slices.Contains(voters, n.ID)) {
			others = append(others, n.ID)
		}
	}
	return others[r.rng.IntN(len(others))]
}

// recover waits until the repaired cluster's nodes are ready, and further messages have been
// confirmed and delivered.
func (r *round) recover() error {
	if err := r.cluster.WaitReady(harness.Timeout); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	if err := r.progress(harness.Timeout, confirmedMin); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	return nil
}

// progress waits until n more messages are confirmed and delivered.
func (r *round) progress(timeout time.Duration, n int64) error {
	h := r.load.History
	confirmed := h.Confirmed()
	delivered := h.Delivered()
	return harness.Await(timeout, func(context.Context) error {
		if c, d := h.Confirmed()-confirmed, h.Delivered()-delivered; c < n || d < n {
			return fmt.Errorf("%d of %d messages confirmed, %d delivered", c, n, d)
		}
		return nil
	})
}

// settle ends the load and empties the queues.
func (r *round) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	r.load.StopProducers()
	r.mixed.StopProducers()
	err := r.load.WaitEmpty(ctx)
	r.load.StopConsumers()
	r.mixed.StopConsumers()
	if prints := r.cluster.Fingerprints(harness.Timeout); prints != nil {
		err = errors.Join(err, fmt.Errorf("fingerprints with messages left in a queue: %w", prints))
	}
	drain, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	return errors.Join(err, r.load.Drain(drain), r.mixed.Drain(drain), r.mixed.Delete(drain), r.residue.letGo(),
		r.load.Anywhere(drain, r.residue.collect), r.load.Delete(drain))
}

// repair undoes a fault that failed half way.
func (r *round) repair() error {
	r.cluster.Heal()
	var errs []error
	for _, n := range r.cluster.Members() {
		if !n.Running() {
			errs = append(errs, n.Start())
			continue
		}
		errs = append(errs, n.Resume())
	}
	return errors.Join(errs...)
}

// firstAfter finds the first confirm and the first delivery, on a node other than the victim, of a
// message published after the fault began.
func (r *round) firstAfter(victim int) (confirm, delivery time.Duration) {
	survivor := func(url int) bool { return url+1 != victim }
	fresh := map[checker.ID]bool{}
	first := func(d *time.Duration, at checker.Time) {
		if since := time.Duration(at - r.began); *d == 0 || since < *d {
			*d = since
		}
	}
	for _, p := range r.load.History.Producers {
		for _, a := range p.Attempts {
			if a.At <= r.began {
				continue
			}
			fresh[a.ID] = true
			if a.Outcome == checker.Confirmed && survivor(a.Node) {
				first(&confirm, a.OutcomeAt)
			}
		}
	}
	for _, c := range r.load.History.Consumers {
		for _, d := range c.Deliveries {
			if fresh[d.ID] && survivor(d.Node) {
				first(&delivery, d.At)
			}
		}
	}
	return confirm, delivery
}

// longestPause is the longest time between two confirms on nodes other than the victim, from the
// beginning of the fault to its end.
func (r *round) longestPause(victim int) time.Duration {
	at := []checker.Time{r.began, max(r.began, r.healed)}
	for _, p := range r.load.History.Producers {
		for _, a := range p.Attempts {
			if a.Outcome == checker.Confirmed && a.Node+1 != victim && a.OutcomeAt > r.began && a.OutcomeAt < r.healed {
				at = append(at, a.OutcomeAt)
			}
		}
	}
	slices.Sort(at)
	longest := checker.Time(0)
	for i := range at[1:] {
		longest = max(longest, at[i+1]-at[i])
	}
	return time.Duration(longest)
}

// observedEffects describes the observed effects of the fault. It returns "" if there were none.
func (r *round) observedEffects(victim int) string {
	var seen []string
	leader, behind, limit := r.watch.seen(r.leader, r.term)
	for _, saw := range []string{leader, r.noticed} {
		if saw != "" {
			seen = append(seen, saw)
		}
	}
	if n := r.load.Breaks() - r.beganBreaks; n > 0 {
		seen = append(seen, fmt.Sprintf("%d connections broke", n))
	}
	if limit >= fellBehindMin && (victim == 0 || victim == behind) {
		seen = append(seen, fmt.Sprintf("node %d fell %d entries behind", behind, limit))
	}
	if before, during := r.confirmTimes(); during > 2*before && during-before > 40*time.Millisecond {
		seen = append(seen, fmt.Sprintf("confirms took %v instead of %v",
			during.Round(time.Millisecond), before.Round(100*time.Microsecond)))
	}
	return strings.Join(seen, ", ")
}

// confirmTimes are the 90th percentiles of the time to a confirm before the fault and in the 5 s
// since it began.
func (r *round) confirmTimes() (before, during time.Duration) {
	var was, is []time.Duration
	for _, p := range r.load.History.Producers {
		for _, a := range p.Attempts {
			switch took := time.Duration(a.OutcomeAt - a.At); {
			case a.Outcome != checker.Confirmed:
			case a.OutcomeAt < r.began:
				was = append(was, took)
			case a.At > r.began && time.Duration(a.At-r.began) < 5*time.Second:
				is = append(is, took)
			}
		}
	}
	return percentile(was, 90), percentile(is, 90)
}

// percentile sorts ds and returns its p-th percentile, or 0 if ds is empty.
func percentile(ds []time.Duration, p int) time.Duration {
	if len(ds) == 0 {
		return 0
	}
	slices.Sort(ds)
	return ds[min(len(ds)*p/100, len(ds)-1)]
}

// watch polls a Raft group's state on all nodes during a fault.
type watch struct {
	end, ended chan struct{}
	once       sync.Once

	mu      sync.Mutex
	leaders map[uint64]int // term -> leader
	lag     map[int]uint64 // by node: the largest observed lag, in entries
}

func startWatch(c *harness.Cluster, group uint64) *watch {
	w := &watch{end: make(chan struct{}), ended: make(chan struct{}), leaders: map[uint64]int{}, lag: map[int]uint64{}}
	go func() {
		defer close(w.ended)
		applied := map[int]uint64{}
		for {
			w.poll(c, group, applied)
			select {
			case <-w.end:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	return w
}

// poll polls every node once. An unreachable node keeps its last known applied index.
func (w *watch) poll(c *harness.Cluster, group uint64, applied map[int]uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var highest uint64
	for _, n := range c.Running() {
		if n.Paused() {
			continue
		}
		groups, err := n.Groups(ctx)
		if err != nil {
			continue
		}
		g := groups[group]
		if g.Role == "remote" {
			delete(applied, n.ID)
			continue
		}
		applied[n.ID] = g.Applied
		highest = max(highest, g.Applied)
		if g.Role == "leader" {
			w.mu.Lock()
			w.leaders[g.Term] = n.ID
			w.mu.Unlock()
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, at := range applied {
		if highest > at {
			w.lag[id] = max(w.lag[id], highest-at)
		}
	}
}

func (w *watch) stop() {
	w.once.Do(func() { close(w.end) })
	<-w.ended
}

// seen returns a description of any leader change, the node that lagged most, and its lag in
// entries.
func (w *watch) seen(leader int, term uint64) (change string, node int, highest uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var newest uint64
	for t := range w.leaders {
		newest = max(newest, t)
	}
	if newest > term {
		change = fmt.Sprintf("leader %d -> %d (term %d -> %d)", leader, w.leaders[newest], term, newest)
	}
	for id, n := range w.lag {
		if n > highest {
			node, highest = id, n
		}
	}
	return change, node, highest
}
