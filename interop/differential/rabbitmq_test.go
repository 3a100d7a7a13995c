//go:build interop

package differential

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first conversation")
	runs      = flag.Int("runs", 300, "conversations to walk through")
)

// pairsAtOnce is how many conversations run at once.
const pairsAtOnce = 6

// walkMoves is the length of a random conversation, in writes to the broker.
const walkMoves = 40

// patiences are how long the brokers may disagree in each attempt at a random conversation. A
// difference counts only if every attempt has one, so that neither a slow host nor a race in
// RabbitMQ causes it.
var patiences = []time.Duration{time.Second, 5 * time.Second, 30 * time.Second}

// failuresShown is the number of failed conversations after which the test stops, because each
// failure takes a minute to confirm and minimize.
const failuresShown = 6

func TestUnderstudyAnswersAsRabbitMQDoes(t *testing.T) {
	rabbit, rabbitURL := startRabbitMQ(t)
	n := harness.Start(t, harness.Options{}).Node(1)
	var next, complete, abandoned, failures atomic.Uint64
	var reached reach
	var wg sync.WaitGroup
	for i := range pairsAtOnce {
		vhost := fmt.Sprintf("walk%d-%x", i, rand.Uint32()) // a running RabbitMQ may have those of an earlier test
		for _, admin := range []string{"http://" + n.Admin, rabbit} {
			if err := harness.MakeVhost(admin, vhost); err != nil {
				t.Fatal(err)
			}
		}
		p := &Pair{Ours: Broker{URL: n.URL() + vhost}, Theirs: Broker{URL: rabbitURL + vhost}}
		p.reset = func() error {
			return errors.Join(emptyVhost(t.Context(), "http://"+n.Admin, vhost), emptyVhost(t.Context(), rabbit, vhost))
		}
		wg.Go(func() {
			for i := next.Add(1) - 1; i < uint64(*runs) && failures.Load() < failuresShown; i = next.Add(1) - 1 {
				r, err := confirmedWalk(t, p, *firstSeed+i)
				for _, m := range r.moves {
					for _, s := range m.steps {
						reached.count(s.method)
					}
				}
				switch {
				case err != nil || r.Difference != "":
					failures.Add(1)
					t.Errorf("make interop CLIENT=differential RUNS=1 SEED=%d\n%s%v", *firstSeed+i, r, err)
				case r.Unclear:
					abandoned.Add(1)
				default:
					complete.Add(1)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d walks are complete, and %d ended at a declared difference or an open order. They reached: %s",
		complete.Load(), abandoned.Load(), &reached)
	if *runs < seedsForAll || t.Failed() {
		return
	}
	if abandoned.Load() > complete.Load()/3 {
		t.Error("too many walks ended early")
	}
	for _, c := range choices {
		if reached.counts[c.method] == 0 {
			t.Errorf("no walk has sent %s", c.method)
		}
	}
}

func emptyVhost(ctx context.Context, admin, vhost string) error {
	v := &visit{dialogue: &dialogue{target: target{admin: admin}, ctx: ctx}, user: "guest"}
	return errors.Join(deleteQueues(v, vhost), unbindExchanges(v, vhost))
}

// unbindExchanges removes the bindings between exchanges. Those between built-in ones would route the next
// conversation's messages, which its seed could then not reproduce. It replaces the vhost, because no URL can
// name a binding whose key is a dot.
func unbindExchanges(v *visit, vhost string) error {
	r, err := v.send("GET /bindings/"+vhost, nil)
	var bindings []struct{}
	if err := errors.Join(err, json.Unmarshal(r.body, &bindings)); err != nil || len(bindings) == 0 {
		return err
	}
	if r, err = v.send("DELETE /vhosts/"+vhost, nil); err != nil || len(r.body) > 0 {
		return errors.Join(err, fmt.Errorf("%s keeps the vhost %s: %s", v.admin, vhost, r.body))
	}
	return harness.MakeVhost(v.admin, vhost)
}

// deleteQueues deletes all queues. A random conversation leaves queues behind if it differs or
// declares them without a reply, and their dead letters would reach the next one through the
// built-in exchanges.
func deleteQueues(v *visit, vhost string) error {
	return harness.Await(harness.Timeout, func(context.Context) error {
		r, err := v.send("GET /queues/"+vhost+"?disable_stats=true&columns=name", nil)
		var queues []struct{ Name string }
		if err := errors.Join(err, json.Unmarshal(r.body, &queues)); err != nil || len(queues) == 0 {
			return err
		}
		for _, q := range queues { // an exclusive queue refuses, but soon ends with its connection
			_, _ = v.send("DELETE /queues/"+vhost+"/"+url.PathEscape(q.Name), nil)
		}
		return fmt.Errorf("%s still has the queues %q", v.admin, queues)
	})
}

// confirmedWalk plays a seed's random conversation with both brokers. A difference that it returns
// is reproduced and minimized.
func confirmedWalk(t *testing.T, p *Pair, seed uint64) (r Result, err error) {
	for _, p.Patience = range patiences {
		earlier := r
		if r, err = p.Walk(seed, walkMoves); err != nil || r.Difference == "" {
			if earlier.Difference != "" {
				t.Logf("seed %d: this difference did not repeat:\n%s", seed, earlier.Difference)
			}
			return r, err
		}
	}
	p.Patience = patiences[0]
	return p.Shrink(r, 20*time.Second), nil
}
