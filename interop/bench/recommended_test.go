package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// deployment is a pair behind a sidecar as the target of a load.
type deployment struct {
	pair    *harness.Pair
	sidecar *harness.Node
}

func (d deployment) URLs() []string { return []string{d.sidecar.URL()} }

// spent counts the processor time of all seven processes.
func (d deployment) spent() (counters, error) {
	sum, err := count(d.pair.Source)
	for _, n := range append(d.pair.Standby.Running(), d.sidecar) {
		var cpu time.Duration
		if err == nil {
			cpu, err = n.CPU()
		}
		sum.cpu += cpu
	}
	return sum, err
}

// startRecommended starts two sites of three nodes with synchronous replication and a sidecar, and with TLS between all of them.
func startRecommended(t *testing.T) deployment {
	file, _ := certificate(t)
	secret := filepath.Join(t.TempDir(), "peer-secret")
	must(t, os.WriteFile(secret, []byte(rand.Text()+rand.Text()), 0o600))
	secure := map[*harness.Node]string{}
	p := harness.StartInvitedPair(t, harness.Options{
		Nodes: 3, Direct: true, Args: []string{"--peer-secret-file", secret, "--tls-cert", file, "--tls-key", file},
		NodeArgs: func(n *harness.Node) []string {
			secure[n] = loopback.Addresses(t, 1)[0]
			return []string{"--amqps", secure[n]}
		},
	})
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := p.Source.Node(1).Command(ctx, "standby", "mode", "sync")
		return err
	})
	harness.Eventually(t, func(ctx context.Context) error {
		var modes json.RawMessage
		if err := p.Source.Node(1).Get(ctx, "/api/link/modes", &modes); err != nil || bytes.Contains(modes, []byte(`"in_force":"sync"`)) {
			return err
		}
		return fmt.Errorf("the modes are %s", modes)
	})
	var urls []string
	for _, n := range p.Source.Members() {
		urls = append(urls, "amqps://"+secure[n])
	}
	return deployment{p, harness.StartSidecar(t, strings.Join(urls, ","), "--tls-ca", file)}
}

// TestTheRecommendedDeployment measures it beside a plain cluster of three nodes: make bench ONLY=recommended
func TestTheRecommendedDeployment(t *testing.T) {
	if !*measuring || !wanted("recommended") {
		return
	}
	recommended, plain := startRecommended(t), nodes{harness.Start(t, harness.Options{Nodes: 3, Direct: true})}
	for _, l := range []load{named("lib3"), named("lib3-500")} {
		var results [2][]figures
		for range *rounds {
			for i, b := range []broker{recommended, plain} {
				l.name += "+" // another queue, without the last round's leftovers
				f, err := measure(b, l, time.Second, 3*time.Second)
				must(t, err)
				results[i] = append(results[i], f)
			}
		}
		for i, name := range []string{"recommended", "three nodes"} {
			t.Logf("%s, at a rate of %d: %s  confirm %v", name, l.rate, short(medians(results[i])), confirmsOf(results[i]))
		}
		t.Logf("the recommended deployment takes %.2f times the CPU time for each message", medians(results[0]).cpu/medians(results[1]).cpu)
	}
}
