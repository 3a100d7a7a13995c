package sessions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/session/resume"
)

// promotedRun is a run of the application against a primary and its standby.
type promotedRun struct {
	*helped
	pair     *harness.Pair
	promoted chan struct{} // gets a value from each session that notices the promotion
}

func pairOf(t *testing.T, o harness.PairOptions) *harness.Pair {
	t.Helper()
	o.Args = []string{"--groups", "2"}
	return harness.StartPair(t, o)
}

func newPromotedRun(t *testing.T, ctx context.Context, pair *harness.Pair) *promotedRun {
	t.Helper()
	r := &promotedRun{pair: pair, promoted: make(chan struct{}, 2)}
	r.helped = newHelped(t, ctx, slices.Concat(r.pair.Source.Members(), r.pair.Standby.Members()), func(e resume.Event) {
		if e.Kind != resume.Failed { // the standby's nodes refuse all the time
			t.Logf("%s %s %v", e.Kind, e.Address, e.Err)
		}
		if e.Kind == resume.Promoted {
			r.promoted <- struct{}{}
		}
	})
	return r
}

// loseTheLastMoment cuts replication, kills the primary after n more messages were delivered and
// acknowledged, and promotes the standby once the primary has been down for longer than silence.
func (r *promotedRun) loseTheLastMoment(n int, silence time.Duration) {
	r.t.Helper()
	r.pair.CutLinks()
	before := r.delivered()
	harness.Eventually(r.t, func(context.Context) error {
		if more := r.delivered() - before; more < n {
			return fmt.Errorf("%d deliveries while the standby is cut off", more)
		}
		return nil
	})
	r.pair.Source.KillAll()
	standby := r.pair.Standby.Node(1)
	harness.Eventually(r.t, func(ctx context.Context) error {
		l, err := standby.LinkStatus(ctx)
		if err != nil {
			return err
		}
		if age := l.Groups[0].ContactAge; age == nil || *age < silence.Seconds() {
			return fmt.Errorf("last contact %v ago", age)
		}
		return nil
	})
	if _, err := standby.Promote(r.ctx, "promote"); err != nil {
		r.t.Fatal(err)
	}
	r.awaitPromoted()
}

// awaitPromoted waits until both sessions have come to the promoted cluster.
func (r *promotedRun) awaitPromoted() {
	r.t.Helper()
	for range 2 {
		select {
		case <-r.promoted:
		case <-r.ctx.Done():
			r.t.Fatal("a session has not noticed the promotion")
		}
	}
}

// publishForLater publishes to a queue that has no consumer. The returned function waits for the
// publishing to end, and checks that each message is delivered once and in order.
func (r *promotedRun) publishForLater(stop <-chan struct{}) (consume func()) {
	r.t.Helper()
	published := make(chan int, 1)
	go func() {
		n, err := publishUntil(r.ctx, r.publishing, later, later, stop)
		if err != nil {
			r.t.Error(err)
		}
		published <- n
	}()
	return func() {
		r.t.Helper()
		total := <-published
		c, err := r.consuming.Consume(r.ctx, later, resume.ConsumeOptions{})
		if err != nil {
			r.t.Fatal(err)
		}
		got := seen{last: map[string]int{}}
		for got.total < total && len(got.faults) == 0 {
			select {
			case d := <-c.Deliveries():
				got.take(string(d.Body))
				if err := d.Ack(false); err != nil {
					r.t.Error(err)
				}
			case <-time.After(timeout):
				got.faults = append(got.faults, "nothing more came")
			}
		}
		r.t.Logf("published for later %d, delivered %d", total, got.total)
		if len(got.faults) > 0 {
			r.t.Errorf("published for later %d, delivered %d: %.10q", total, got.total, got.faults)
		}
	}
}

// disturbBoth kills a node of either cluster and starts it again, or cuts connections of clients,
// until the given number of messages were delivered.
func (r *promotedRun) disturbBoth(messages int, random *rand.Rand) {
	r.t.Helper()
	for r.delivered() < messages && r.ctx.Err() == nil {
		c, doors := r.pair.Source, r.doors[:len(r.pair.Source.Members())]
		if random.IntN(3) == 0 {
			c, doors = r.pair.Standby, nil
		}
		disturb(r.t, r.ctx, c, doors, 3*time.Second, random)
	}
}

// Replication is cut briefly while the primary confirms and delivers, and then the primary dies.
// session/resume must republish the messages confirmed in that time. Those already processed must
// not reach the application twice, and the others must not be lost.
func TestHelperLosesAndDuplicatesNothingWhenALaggingStandbyIsPromoted(t *testing.T) {
	nodes := 1
	lost := 200
	length := 2 * time.Minute
	if *long {
		nodes = 3
		lost = 1000
		length = 10 * time.Minute
	}
	first := firstSeed(t)
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	r := newPromotedRun(t, ctx, pairOf(t, harness.PairOptions{Nodes: nodes}))
	stop := make(chan struct{})
	total := r.publish(stop, "a", "b")
	consumeTheRest := r.publishForLater(stop)
	silence := time.Duration(0)
	if *long {
		r.disturbBoth(18_000, rand.New(rand.NewPCG(first, 2)))
		silence = 12 * time.Second // longer than the session's replay window
	}
	if err := r.pair.WaitCaughtUpWithin(500, harness.Timeout); err != nil {
		t.Fatal(err)
	}
	r.loseTheLastMoment(lost, silence)
	after := r.delivered()
	harness.Eventually(r.t, func(context.Context) error {
		if more := r.delivered() - after; more < lost {
			return fmt.Errorf("%d deliveries by the promoted cluster", more)
		}
		return nil
	})
	close(stop)
	consumeTheRest()
	r.evaluate(total())
	r.wantHosts()
	if err := r.pair.Standby.Fingerprints(harness.Timeout); err != nil {
		t.Error(err)
	}
}

// TestHelperLosesNothingOfAnUnreplicatedSession: the promoted cluster knows neither the
// sessions nor their queues.
func TestHelperLosesNothingOfAnUnreplicatedSession(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	pair := pairOf(t, harness.PairOptions{})
	pair.CutLinks()
	r := newPromotedRun(t, ctx, pair)
	stop := make(chan struct{})
	total := r.publish(stop, "a")
	consumeTheRest := r.publishForLater(stop)
	r.loseTheLastMoment(100, 0)
	close(stop)
	consumeTheRest()
	r.evaluate(total())
}

// wantHosts checks that clients receive the addresses of the promoted cluster first. Those of the
// dead primary may follow, because it can return as the standby.
func (r *promotedRun) wantHosts() {
	r.t.Helper()
	first := r.pair.Standby.Node(1)
	after := connect(r.t, first.URL(), session(unique("s")))
	want(r.t, "generation", after.status()["x-session-generation"], 1)
	harness.Eventually(r.t, func(context.Context) error {
		hosts := fmt.Sprint(after.status()["x-session-hosts"])
		told := strings.Split(hosts, ",")
		var own []string
		for _, n := range r.pair.Standby.Members() {
			own = append(own, n.AMQP)
		}
		slices.Sort(own)
		if len(told) < len(own) || !slices.Equal(slices.Sorted(slices.Values(told[:len(own)])), own) {
			return fmt.Errorf("clients are told of %q, and not first of %q", told, own)
		}
		return nil
	})
}
