//go:build interop

package witness

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A node of the former primary is killed when it logs a step of the rejoin.
func TestTheFormerPrimaryRejoinsAndKeepsItsUnreplicatedMessages(t *testing.T) {
	for _, step := range []string{"", "rejoins as a standby", "had unreplicated messages", "rewound to the promotion"} {
		t.Run(cmp.Or(step, "undisturbed"), func(t *testing.T) {
			r := pair(t, startEtcd)
			r.fill(8)
			l := r.startTraffic()
			const unreplicated = 10
			r.isolateWithTail(unreplicated)
			l.awaitFailover()
			r.net.heal()
			healed := time.Now()
			if step != "" {
				r.killAt(step)
			}
			r.awaitRejoin(first)
			t.Logf("the pair is protected again after %v", time.Since(healed))
			if n := r.exported(`"unreplicated"`); n != unreplicated {
				t.Errorf("%d of %d unreplicated messages were exported", n, unreplicated)
			}
			l.verify()
		})
	}
}

// fill stores a backlog at the first site.
func (r *rig) fill(mebibytes int) {
	ch := r.observe(first)
	r.declare(ch, "backlog")
	for range 2 * mebibytes {
		r.send(ch, "backlog", strings.Repeat("x", 512<<10))
	}
}

// isolateWithTail isolates the first site, which then stores messages that it cannot confirm.
func (r *rig) isolateWithTail(messages int) {
	ch := r.observe(first)
	r.declare(ch, "unreplicated")
	r.net.isolate(first, second, third)
	for range messages {
		check(r.t, ch.Publish("", "unreplicated", false, false, amqp.Publishing{}))
	}
}

// killAt kills and restarts the first node of the first site that logs a text.
func (r *rig) killAt(text string) {
	harness.Eventually(r.t, func(context.Context) error {
		for _, n := range r.sites[first].Members() {
			if strings.Contains(n.LogTail(1<<20), text) {
				n.Kill9()
				return nil
			}
		}
		return errors.New("no node logs " + text)
	})
	r.restart(first)
}

// exported returns the highest number of lines with a text in a node's export of unreplicated
// messages.
func (r *rig) exported(text string) (lines int) {
	for _, n := range r.sites[first].Members() {
		files, _ := filepath.Glob(filepath.Join(n.Data, "lost-tail-*.jsonl"))
		for _, file := range files {
			b, err := os.ReadFile(file)
			check(r.t, err)
			lines = max(lines, len(slices.DeleteFunc(strings.Split(string(b), "\n"), func(l string) bool {
				return !strings.Contains(l, text)
			})))
		}
	}
	return lines
}

// awaitRejoin waits until all nodes of a former primary are voters of a protected standby.
func (r *rig) awaitRejoin(p party) {
	r.t.Helper()
	check(r.t, harness.Await(2*harness.Timeout, func(ctx context.Context) error {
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
	return func() {
		cancel()
		askers.Wait()
	}
}

// A node changes its role while it rejoins, and at a start, when it replays its promotion.
func TestAFormerPrimaryIsNeverActiveWhileItRestartsOrRejoins(t *testing.T) {
	r := pair(t, startEtcd)
	for _, lost := range []party{first, second, first} {
		r.sites[lost].KillAll()
		r.awaitActive(first + second - lost)
		stop := r.neverActive(lost)
		r.restart(lost)
		r.awaitRejoin(lost)
		stop()
	}
}
