//go:build interop

package soak

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// outage is how long a fault lasts. It is long enough for the primary to continue alone.
const outage = 2 * failoverAfter

// A fault ends before its function returns, but the pair need not have recovered by then.
type fault struct {
	name   string
	inject func(*rig, *rand.Rand)
}

// localFaults leave the sites' roles alone.
var localFaults = []fault{
	{"kill a node of the primary", func(r *rig, random *rand.Rand) { r.kill(r.home.Node(2 + random.IntN(2))) }},
	{"kill a node of the standby", func(r *rig, random *rand.Rand) { r.kill(r.away.Node(2 + random.IntN(2))) }},
	{"restart a node", func(r *rig, random *rand.Rand) {
		n := r.sites()[random.IntN(2)].Node(2 + random.IntN(2))
		must(r.t, n.Replace(r.t.Context(), harness.Binary(r.t)))
	}},
	{"damage a file of the primary", func(r *rig, random *rand.Rand) { r.damage(r.home.Node(2), random) }},
	{"damage a file of the standby", func(r *rig, random *rand.Rand) { r.damage(r.away.Node(2), random) }},
	{"pause a node", func(r *rig, random *rand.Rand) {
		n := r.sites()[random.IntN(2)].Node(1 + random.IntN(3))
		must(r.t, n.Pause())
		time.Sleep(outage)
		must(r.t, n.Resume())
	}},
	{"cut the sites from each other", func(r *rig, _ *rand.Rand) {
		r.cutLinks()
		time.Sleep(outage)
		r.heal()
	}},
	{"cut a site from the witness", func(r *rig, random *rand.Rand) {
		r.sites()[random.IntN(2)].witness.Cut()
		time.Sleep(outage)
		r.heal()
	}},
	{"renew the certificate", func(r *rig, _ *rand.Rand) {
		r.certificates.renew(r.t)
		r.await(r.servesNewCertificate)
	}},
	{"rotate the encryption key", func(r *rig, _ *rand.Rand) { r.keys.Rotate() }},
}

// siteFaults make the standby the primary.
var siteFaults = []fault{
	{"switch over", func(r *rig, _ *rand.Rand) { r.switchTo(r.away) }},
	{"isolate the primary", func(r *rig, _ *rand.Rand) {
		r.failOver(func() {
			r.home.witness.Cut()
			r.cutLinks()
		}, r.heal)
	}},
	{"lose the primary's nodes", func(r *rig, _ *rand.Rand) {
		r.failOver(func() {
			must(r.t, r.home.lasting().Pause())
			r.home.Node(2).Kill9()
			r.home.Node(3).Kill9()
		}, func() {
			must(r.t, r.home.lasting().Resume())
			must(r.t, r.home.Node(2).Start())
			must(r.t, r.home.Node(3).Start())
		})
	}},
}

// schedule returns a fault for each round. No fault repeats before all others have occurred.
func schedule(faults []fault, rounds int, random *rand.Rand) (chosen []fault) {
	for len(chosen) < rounds {
		for _, i := range random.Perm(len(faults)) {
			chosen = append(chosen, faults[i])
		}
	}
	return chosen[:rounds]
}

func (r *rig) kill(n *harness.Node) {
	n.Kill9()
	time.Sleep(outage)
	must(r.t, n.Start())
}

// damage restarts a node with a flipped bit in its log or store. It is always the same node of a site,
// because the next fault does not wait for the background check.
func (r *rig) damage(n *harness.Node, random *rand.Rand) {
	n.Kill9()
	dir := filepath.Join(n.Data, []string{"log", "store"}[random.IntN(2)])
	damage, err := diskfault.Strike(vfs.Default, dir, diskfault.FlipBit, random)
	must(r.t, err)
	r.t.Log(damage)
	must(r.t, n.Start())
}

func (r *rig) cutLinks() {
	for _, s := range r.sites() {
		for _, link := range s.links {
			link.Cut()
		}
	}
}

func (r *rig) heal() {
	for _, s := range r.sites() {
		s.witness.Heal()
		for _, link := range s.links {
			link.Heal()
		}
	}
}

// failOver keeps the primary down until the standby has taken over. A busy host may have exposed the
// pair just before, and the standby then must not take over, so there are three attempts.
func (r *rig) failOver(begin, end func()) {
	for attempt := 1; ; attempt++ {
		begin()
		err := poll(harness.Timeout, r.away.isActive)
		end()
		if err == nil {
			return
		}
		if attempt == 3 {
			r.t.Fatalf("the standby does not take over: %v", err)
		}
		r.t.Logf("the standby has not taken over: %v", err)
		r.awaitRecovery()
	}
}

func (r *rig) servesNewCertificate(ctx context.Context) error {
	dialer := tls.Dialer{Config: r.certificates.client}
	for listener, address := range r.home.ports[0] {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		serial := conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.Int64()
		_ = conn.Close()
		if serial != r.certificates.serial {
			return fmt.Errorf("%s has the certificate %d instead of %d", listener, serial, r.certificates.serial)
		}
	}
	return nil
}
