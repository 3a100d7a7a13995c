package simulation

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

const alarmsProbe = "/api/health/checks/local-alarms"

// awaitProbe waits until a health check has a status.
func (n *Node) awaitProbe(path string, want int) {
	n.world.Await(fmt.Sprintf("%s of %s gives %d", path, n.Name, want), func() error {
		if status, body, err := n.getText(path); status != want {
			return fmt.Errorf("it gives %d %s: %v", status, body, err)
		}
		return nil
	})
}

func TestAClusterReturnsIfEachNodeStartsAfterTheLastOnesProbe(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		s := w.addDiscoveringSite(3+2*int(w.seed%2), byOrdinals)
		s.Start()
		s.awaitOneCluster()
		s.Nodes[0].storeWork(3)
		for _, stop := range []func(*Node){(*Node).Stop, (*Node).PowerOff} {
			for _, n := range s.Nodes {
				stop(n)
			}
			for i, n := range s.Nodes {
				n.Start()
				n.awaitProbe(alarmsProbe, http.StatusOK)
				if i == 0 {
					n.awaitProbe("/health/ready", http.StatusServiceUnavailable)
				}
			}
			w.AwaitReady()
		}
		s.Nodes[0].awaitWork(3)
	})
}

func TestANodeThatHasLostItsQuorumFailsItsProbesAndItsCheckInConsul(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(3, byConsul)
		wantPassing := func(want int) {
			time.Sleep(consulTTL)
			request, _ := http.NewRequest(http.MethodGet, "http://consul:8500/v1/health/service/"+serviceName, nil)
			_, text, err := adminclient.Send(w.Operator.web, request)
			if err != nil || strings.Count(string(text), "passing") != want {
				w.Errorf("want %d passing nodes in %s: %v", want, text, err)
			}
		}
		s.Start()
		s.awaitOneCluster()
		wantPassing(3)
		s.Nodes[1].Stop()
		s.Nodes[2].Stop()
		wantPassing(0)
		s.Nodes[0].awaitProbe(alarmsProbe, http.StatusServiceUnavailable)
	})
}
