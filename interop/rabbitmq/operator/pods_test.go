//go:build interop

package operator

import (
	"context"
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// reconcile runs the commands and requests with which the operator completes a deployment.
func (s *statefulSet) reconcile() {
	s.t.Helper()
	s.awaitMembers()
	s.mustExec(0, "rabbitmqctl enable_feature_flag all && rabbitmq-queues rebalance all")
	for ordinal := range s.pods {
		s.mustExec(ordinal, "rabbitmq-plugins set "+plugins+" rabbitmq_shovel")
		for _, route := range []string{"overview", "deprecated-features/used", "health/checks/node-is-quorum-critical"} {
			harness.Eventually(s.t, func(ctx context.Context) error {
				_, err := s.get(ctx, s.api(ordinal, route), asDefaultUser)
				return err
			})
		}
	}
}

// roll restarts the pods from the last to the first. The others serve meanwhile.
func (s *statefulSet) roll(x *traffic) {
	s.t.Helper()
	for ordinal := s.replicas - 1; ordinal >= 0; ordinal-- {
		s.remove(ordinal)
		x.publish()
		s.start(ordinal)
		s.awaitReady(ordinal)
	}
	s.reconcile()
	x.check(0)
}

// scrape checks that a pod's port serves metrics without a login.
func (s *statefulSet) scrape(scheme, port string) {
	s.t.Helper()
	harness.Eventually(s.t, func(ctx context.Context) error {
		text, err := s.get(ctx, scheme+"://"+s.pods[0].ip+":"+port+"/metrics", nil)
		if err == nil && !strings.Contains(text, "rabbitmq_identity_info") {
			s.t.Errorf("port %s serves %.200s", port, text)
		}
		return err
	})
}

func TestOneReplicaRestartsWithItsMessages(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	s := deploy(t, spec{replicas: 1, tls: true})
	s.scrape("http", "15692")
	s.scrape("https", "15691")
	x := newTraffic(s)
	x.publish()
	s.roll(x)
}

func TestOneReplicaGrowsToThreeThatOutliveIt(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	s := deploy(t, spec{replicas: 1})
	x := newTraffic(s)
	x.publish()
	s.scale(3)
	s.reconcile()
	s.kill(0)
	x.publish()
	x.check(1)
}

func TestThreeReplicasRestartInTurnAndGrowToFive(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	s := deploy(t, spec{replicas: 3})
	x := newTraffic(s)
	x.publish()
	s.roll(x)
	s.scale(5)
	s.reconcile()
	s.kill(0)
	x.publish()
	x.check(4)
}

// In the end no pod has its first volume. The first pod founds new clusters, and must not do so here.
func TestEachReplicaTakesItsPlaceWithAnEmptyVolume(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	s := deploy(t, spec{replicas: 3})
	x := newTraffic(s)
	for ordinal := range s.replicas {
		s.remove(ordinal)
		must(t, os.RemoveAll(s.volume(ordinal)))
		x.publish()
		s.start(ordinal)
		s.awaitReady(ordinal)
		x.check(ordinal)
	}
	s.reconcile()
}

func TestThreeReplicasUseOnlyTLSAlsoBetweenThemselves(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	s := deploy(t, spec{replicas: 3, tls: true, onlyTLS: true, interNodeTLS: true})
	s.scrape("https", "15691")
	for _, port := range []string{"5672", "15672", "15692"} {
		if connect(s.pods[0].ip+":"+port) == nil {
			t.Errorf("the plain port %s is open", port)
		}
	}
	peer, err := tls.Dial("tcp", s.pods[0].ip+":25672", s.secure)
	if err != nil {
		t.Fatalf("the peer port does not present the certificate: %v", err)
	}
	must(t, peer.Close())
	x := newTraffic(s)
	x.publish()
	s.roll(x)
}
