//go:build interop

package witness

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

var rounds = flag.Int("rounds", 100, "failovers and rejoins of one pair")

func TestCase08TheFormerPrimaryRejoinsAndKeepsItsUnreplicatedMessages(t *testing.T) {
	for _, step := range []string{"", "rejoins as a standby", "had unreplicated messages", "rewound to the promotion"} {
		name, mebibytes := "killed when it logs "+step, 8
		if step == "" {
			name, mebibytes = "undisturbed", full(1024, 32)
		}
		t.Run(name, func(t *testing.T) {
			r := pair(t, startEtcd)
			r.fill("bulk", mebibytes*64, 16<<10)
			l := r.startLoad("/", "q", false)
			r.awaitProtected()
			const unreplicated = 10
			r.isolateWithTail(unreplicated)
			l.awaitConfirm(second, time.Now())
			r.net.heal()
			healed := time.Now()
			if step != "" {
				r.killAt(step)
			}
			r.awaitRejoin(first)
			r.within("the pair is protected again", time.Since(healed), 120)
			if n := r.exported(`"unreplicated"`); n != unreplicated {
				t.Errorf("%d of %d unreplicated messages were exported", n, unreplicated)
			}
			l.verify()
		})
	}
}

// isolateWithTail isolates the first site, which then stores messages that it cannot confirm.
func (r *rig) isolateWithTail(messages int) {
	c, _ := r.dial(r.t.Context(), "/", nil)
	ch, err := c.Channel()
	check(r.t, err)
	_, err = ch.QueueDeclare("unreplicated", true, false, false, false, nil)
	check(r.t, err)
	r.net.isolate(first, second, third)
	for range messages {
		check(r.t, ch.Publish("", "unreplicated", false, false, amqp.Publishing{}))
	}
}

// killAt kills and restarts the first node of the first site that logs a text.
func (r *rig) killAt(text string) {
	check(r.t, harness.Await(harness.Patience, func(context.Context) error {
		for _, n := range r.sites[first].Members() {
			if strings.Contains(n.LogTail(1<<20), text) {
				n.Kill9()
				return nil
			}
		}
		return errors.New("no node logs " + text)
	}))
	r.restart(first)
}

// exported returns the highest number of lines with a text in a node's export of unreplicated messages.
func (r *rig) exported(text string) (lines int) {
	for _, n := range r.sites[first].Members() {
		files, _ := filepath.Glob(filepath.Join(n.Data, "lost-tail-*.jsonl"))
		for _, file := range files {
			b, err := os.ReadFile(file)
			check(r.t, err)
			lines = max(lines, len(slices.DeleteFunc(strings.Split(string(b), "\n"), func(l string) bool { return !strings.Contains(l, text) })))
		}
	}
	return lines
}

// awaitRejoin waits until all nodes of a former primary are voters of a protected standby.
func (r *rig) awaitRejoin(p party) {
	r.t.Helper()
	check(r.t, harness.Await(seconds(150), func(ctx context.Context) error {
		for _, n := range r.sites[p].Members() {
			var s status
			if err := n.Get(ctx, "/api/link", &s); err != nil || s.Role != "standby" || !s.Failover.Protected {
				return errors.Join(err, errors.New(s.Role+": "+s.Failover.Summary))
			}
		}
		var plan struct{ State string }
		if err := r.node(first+second-p).Get(ctx, "/api/link/rejoin", &plan); err != nil || plan.State != "done" {
			return errors.Join(err, errors.New("the rejoin is "+plan.State))
		}
		return nil
	}))
	r.awaitProtected()
}

func TestOnePairSurvivesManyUnattendedFailoversAndRejoins(t *testing.T) {
	r, random := pair(t, startEtcd), rand.New(rand.NewPCG(100, 35))
	check(t, harness.MakeVhost("http://"+r.node(first).Admin, "second")) // in another Raft group
	loads := []*load{r.startLoad("/", "q", false), r.startLoad("second", "q", false)}
	faults := []func(lost, other party){
		func(lost, other party) { r.net.isolate(lost, other, third, clients) },
		func(lost, other party) { r.net.isolate(lost, other, third) },
		func(lost, other party) { r.net.drop(lost, other); r.net.drop(lost, third) },
		func(lost, other party) { r.net.drop(other, lost); r.net.drop(third, lost) },
		func(lost, _ party) { r.sites[lost].KillAll() },
	}
	var times []time.Duration
	for round, lost := 0, first; round < *rounds; round, lost = round+1, first+second-lost {
		time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
		r.awaitProtected()
		faults[round%len(faults)](lost, first+second-lost)
		began := time.Now()
		times = append(times, max(loads[0].awaitConfirm(first+second-lost, began), loads[1].awaitConfirm(first+second-lost, began)))
		r.within("clients are served again", times[round], 12)
		r.net.heal()
		r.restart(lost)
		r.awaitRejoin(lost)
	}
	var confirms []confirm
	for _, l := range loads {
		l.failovers = *rounds
		l.verify()
		confirms = append(confirms, l.confirms...)
	}
	slices.SortFunc(confirms, func(a, b confirm) int { return a.at.Compare(b.at) })
	wantTurns(t, confirms, *rounds)
	mostlyWithin(t, times, 5)
}

// neverActive asks each node of a site for /health/active without a pause, until stop is called.
func (r *rig) neverActive(p party) (stop func()) {
	var askers sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	for _, n := range r.sites[p].Members() {
		askers.Go(func() {
			for ctx.Err() == nil {
				if _, err := n.Do(ctx, "GET", "/health/active", nil); err == nil {
					r.t.Errorf("node %d of the former primary passes /health/active", n.ID)
					return
				} else if errors.Is(err, syscall.ECONNREFUSED) {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	r.t.Cleanup(askers.Wait)
	return func() { cancel(); askers.Wait() }
}

// A node changes its role while it rejoins, and at a start, when it replays its promotion.
func TestAFormerPrimaryIsNeverActiveWhileItRestartsOrRejoins(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	for _, lost := range []party{first, second, first} {
		r.sites[lost].KillAll()
		l.awaitConfirm(first+second-lost, time.Now())
		stop := r.neverActive(lost)
		r.restart(lost)
		r.awaitRejoin(lost)
		stop()
	}
}
