//go:build interop

package witness

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// namedSite is one of three sites on the loopback interface. Its rig has only that site.
type namedSite struct {
	*rig
	name string
}

// nearAndFar starts the sites of docs/several-standbys.md, without the certificates.
func nearAndFar(t *testing.T, nearNodes int) (primary, near, far namedSite) {
	files := &rig{t: t}
	store := startEtcd(t, "127.0.0.1")
	token := files.file("a token of the tests, which is long enough")
	start := func(name string, nodes int, args ...string) namedSite {
		s := namedSite{&rig{t: t}, name}
		args = append(args, "--site-name", name, "--witness", store.url, "--witness-token-file", files.file(store.token))
		s.sites[first] = harness.Start(t, harness.Options{Nodes: nodes, Direct: true, LinkTokens: token, Args: args})
		return s
	}
	primary = start("london", nearNodes, "--groups", "2")
	invitation, _, _ := strings.Cut(primary.must(first, "standby", "invite"), "\n")
	near = start("slough", nearNodes, "--pair-file", files.file(invitation))
	var links []string
	for _, n := range primary.sites[first].Members() {
		links = append(links, n.Link)
	}
	far = start("dublin", 1, "--link-source", strings.Join(links, ","), "--link-token-file", token, "--link-seed", "1")
	near.awaitOutput(first, far.name, "standby", "status")
	far.awaitOutput(first, near.name, "standby", "status")
	return primary, near, far
}

// insist repeats a subcommand until it succeeds.
func (s namedSite) insist(args ...string) {
	s.t.Helper()
	harness.Eventually(s.t, func(context.Context) error {
		_, err := s.cli(first, args...)
		return err
	})
}

// awaitRoles waits until every node lists the sites in these roles, and the near pair is protected.
func awaitRoles(primary, near, far namedSite) {
	type row struct {
		Name, Role  string
		Synchronous bool
	}
	want := []row{{primary.name, "primary", false}, {near.name, "standby", true}, {far.name, "standby", false}}
	for _, s := range []namedSite{primary, near, far} {
		for _, n := range s.sites[first].Members() {
			harness.Eventually(s.t, func(ctx context.Context) error {
				var l struct{ Roster []row }
				err := n.Get(ctx, "/api/link", &l)
				if len(l.Roster) != len(want) || slices.ContainsFunc(want, func(r row) bool { return !slices.Contains(l.Roster, r) }) {
					return errors.Join(err, fmt.Errorf("%s lists %+v, want %+v", s.name, l.Roster, want))
				}
				return nil
			})
		}
	}
	for _, s := range []namedSite{primary, near} {
		s.await(first, "protected", func(s status) bool { return s.Failover.Protected })
	}
}

func TestThreeSitesLoseNothingInTenSwitchoversAndFiveFailovers(t *testing.T) {
	primary, near, far := nearAndFar(t, *size)
	primary.refuses(first, "no site is named", "standby", "mode", "sync", "--sites", "london,sluogh")
	primary.refuses(first, "at least two sites", "standby", "mode", "sync", "--sites", "slough")
	primary.must(first, "standby", "mode", "sync", "--on-loss", "degrade(30s)", "--sites", "london,slough")
	primary.insist("failover", "enable", "--after", failoverAfter)
	awaitRoles(primary, near, far)
	pair := &rig{t: t, sites: [...]*harness.Cluster{first: primary.sites[first], second: near.sites[first]}}
	pair.watchActive()
	clients := pair.startTraffic(far.sites[first].URLs()...)
	stopWatching := far.neverActive(first)
	for round := 1; round <= 15; round++ {
		began := time.Now()
		if round%3 == 0 {
			primary.sites[first].KillAll()
			clients.History.LoseSite()
			near.awaitActive(first)
			primary.restart(first)
		} else {
			near.must(first, "standby", "switchover")
		}
		primary, near = near, primary
		clients.awaitProgress()
		awaitRoles(primary, near, far)
		t.Logf("round %d: both standbys follow %s after %v", round, primary.name, time.Since(began).Round(time.Second))
	}
	stopWatching()
	t.Log(primary.must(first, "standby", "status"), far.must(first, "standby", "status"))

	// The clients read the kept messages from the far site, to prove that it has them all.
	primary.must(first, "failover", "pause")
	far.insist("standby", "switchover")
	clients.awaitProgress()
	clients.verify()
	t.Logf("%d messages were confirmed", clients.History.Confirmed())
}

func TestThreeSitesRecoverTheMessagesThatOnlyTheFarOneHas(t *testing.T) {
	primary, near, far := nearAndFar(t, 1)
	primary.must(first, "standby", "mode", "async")
	awaitMessages := func(s namedSite, vhost string, want int) {
		harness.Eventually(t, func(ctx context.Context) error {
			var queue struct{ Messages int }
			if err := s.node(first).Get(ctx, "/api/queues/"+vhost+"/orders", &queue); err != nil || queue.Messages != want {
				return errors.Join(err, fmt.Errorf("%s has %d messages in %s, want %d", s.name, queue.Messages, vhost, want))
			}
			return nil
		})
	}
	conn, err := amqp.Dial(primary.node(first).URL())
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.Confirm(false))
	primary.declare(ch, "orders")
	primary.send(ch, "orders", "at all sites")
	awaitMessages(near, "%2F", 1)
	near.sites[first].KillAll()
	primary.send(ch, "orders", "small")
	primary.send(ch, "orders", strings.Repeat("large", 1<<20))
	awaitMessages(far, "%2F", 3)
	former := filepath.Join(far.node(first).Data, "former", far.status(first).Cluster)
	lost := primary.status(first).Cluster
	primary.sites[first].KillAll()
	near.restart(first)
	near.insist("standby", "promote", "--force", "--other-site", lost)
	awaitMessages(far, "%2F", 1)
	near.must(first, "standby", "lost-tail", "--data", former, "--into", "recovered", "--amqp-url", near.node(first).URL())
	awaitMessages(far, "recovered", 2)
}
