//go:build interop

package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

func requireNamespaces(t *testing.T) {
	if !*long {
		t.Fatal("the test needs -long: run make failover ONLY=witness")
	}
}

// pair returns a protected pair in network namespaces.
func pair(t *testing.T, startStore func(*testing.T, string) store) *rig {
	requireNamespaces(t)
	return protectedPair(t, startStore)
}

func TestASiteThatGoesDarkIsReplacedWithEachStore(t *testing.T) {
	for name, startStore := range map[string]func(*testing.T, string) store{
		"etcd with mutual TLS": startEtcdWithTLS, "consul": startConsul, "s3": startMinIO,
	} {
		for range *runs {
			t.Run(name, func(t *testing.T) {
				r := pair(t, startStore)
				l := r.startTraffic()
				r.net.isolate(first, second, third, clients)
				l.awaitFailover()
				l.verify()
			})
		}
	}
}

func TestAFrozenPrimaryIsFencedWhenItResumes(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startTraffic()
	for _, n := range r.sites[first].Members() {
		check(t, n.Pause())
	}
	l.awaitFailover()
	r.net.isolate(first, second) // the primary can now learn of the failover only from the witness
	for _, n := range r.sites[first].Members() {
		check(t, n.Resume())
	}
	r.await(first, "fenced", func(s status) bool { return s.Fenced || s.Role == "standby" })
	l.verify()
}

func TestTheCommandLinePausesFailoverAndForcesOnlyWithTheOtherSitesID(t *testing.T) {
	r := pair(t, startEtcd)
	primary, standby := r.status(first).Cluster, r.status(second).Cluster
	r.must(first, "failover", "pause")
	r.awaitOutput(first, "(failover-paused,", "problems")
	r.must(first, "failover", "resume")
	r.awaitProtected()
	r.refuses(first, "--other-site "+standby, "failover", "disable", "--force")

	r.net.isolate(first, second)
	r.awaitOutput(second, "does not take over: the primary confirms without waiting for this standby", "standby", "status")
	r.must(first, "failover", "disable", "--force", "--other-site", standby)
	r.sites[first].KillAll()
	r.refuses(second, "--other-site "+primary, "standby", "promote", "--force")
	r.must(second, "standby", "promote", "--force", "--other-site", primary)
	r.awaitActive(second)
}

// The rig also checks that the two sites never pass /health/active at the same time.
func TestHAProxyAndConsulFollowTheActiveSite(t *testing.T) {
	r := pair(t, startConsul)
	consul := strings.TrimSuffix(strings.TrimPrefix(r.store.url, "consul+"), "/mq?dc=third")
	stats, _ := ports(t, "127.0.0.1", 1)
	config := "global\nmaxconn 100\ndefaults\ntimeout connect 1s\ntimeout client 9s\ntimeout server 9s\n" +
		"listen stats\nmode http\nbind " + stats + "\nstats uri /\nbackend amqp\noption httpchk GET /health/active\n"
	for p := first; p <= second; p++ {
		n := r.node(p)
		host, port, _ := net.SplitHostPort(n.Admin)
		config += fmt.Sprintf("server site%d %s check addr %s port %s inter 500 rise 1 fall 1\n", p, n.AMQP, host, port)
		call(t, "PUT", consul+"/v1/agent/check/register",
			fmt.Sprintf(`{"Name":"site%d","HTTP":"http://%s/health/active","Interval":"1s"}`, p, n.Admin), "X-Consul-Token", secret)
	}
	serve(t, "haproxy", nil, "-db", "-f", r.file(config))
	awaitOnly := func(p party) {
		harness.Eventually(t, func(context.Context) error {
			var checks map[string]struct{ Status string }
			err := json.Unmarshal([]byte(call(t, "GET", consul+"/v1/agent/checks", "", "X-Consul-Token", secret)), &checks)
			table := call(t, "GET", "http://"+stats+"/;csv", "")
			for q := first; q <= second && err == nil; q++ {
				name := fmt.Sprint("site", q)
				up := regexp.MustCompile(`(?m)^amqp,` + name + `,.*,UP,`).MatchString(table)
				if up != (p == q) || (checks[name].Status == "passing") != (p == q) {
					err = fmt.Errorf("%s: up at HAProxy %v, %s at Consul", name, up, checks[name].Status)
				}
			}
			return err
		})
	}
	awaitOnly(first)
	r.net.isolate(first, second, third)
	cut := time.Now()
	awaitOnly(second)
	t.Logf("both checkers have followed after %v", time.Since(cut))
}

func TestAPairOfThePreviousReleaseUpgradesAndFailsOverWithoutASnapshot(t *testing.T) {
	r := newRig(t, startEtcd, upgrade.Previous(t).Binary(t))
	l, standby := r.startTraffic(), r.status(second).Cluster
	for p := first; p <= second; p++ {
		for _, n := range r.sites[p].Members() {
			_, err := n.Terminate(t.Context())
			n.SetBinary(harness.Binary(t))
			check(t, errors.Join(err, n.Start(r.witness...), n.WaitReady(t.Context())))
		}
	}
	harness.Eventually(t, func(context.Context) error {
		_, err := r.cli(first, "upgrade", "finish")
		return err
	})
	r.enable()
	r.net.isolate(first, second, third, clients)
	l.awaitFailover()
	l.verify()
	if r.status(second).Cluster != standby {
		t.Error("the standby was replaced")
	}
}
