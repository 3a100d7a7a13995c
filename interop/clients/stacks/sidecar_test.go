//go:build interop

package stacks

import (
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var rounds = flag.Int("rounds", 1, "how often the applications behind sidecars meet all faults")

// failoverAfter is above the default, because the applications keep the host busy.
const failoverAfter = 5 * time.Second

// siteDistance is the delay in each direction between a primary and its asynchronous standby.
const siteDistance = 40 * time.Millisecond

// protectedSites are sites whose applications run behind sidecars.
type protectedSites struct {
	*sites
	apps     []*application
	sidecars []*harness.Node // in the order of the processes
}

// hiddenFaults ends with the three nodes as the primary, as it begins.
var hiddenFaults = []struct {
	name  string
	cause func(*protectedSites, *testing.T)
}{
	{"kill", func(s *protectedSites, t *testing.T) { s.atEachNode(t, s.kill) }},
	{"restart", func(s *protectedSites, t *testing.T) { s.atEachNode(t, s.restart) }},
	{"move", (*protectedSites).moveVhosts},
	{"switchover", (*protectedSites).switchRoles},
	{"site lost", (*protectedSites).promoteByForce},
	{"site silent", (*protectedSites).silenceSite},
	{"switchover back", (*protectedSites).switchRoles},
}

// Each process has a sidecar that is given one node's address. The same processes meet all faults.
func TestApplicationsBehindSidecarsNoticeNothing(t *testing.T) {
	selected := install(t)
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: append(witness, "--groups", "2")})
	s := startBehindSidecars(t, p, selected)
	for round := range *rounds {
		for _, f := range hiddenFaults {
			must(t, s.Protect(failoverAfter))
			for i, c := range s.meet(t, f.name, f.cause) {
				s.apps[i].wantUnnoticed(t, f.name, c)
			}
			t.Logf("round %d, %s: %d stacks were checked", round+1, f.name, len(s.apps))
		}
	}
}

func TestApplicationsBehindSidecarsLoseNothingWithAnAsynchronousStandby(t *testing.T) {
	const name = "site lost"
	selected := install(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Args: []string{"--groups", "1"}})
	p.DelayLinks(siteDistance)
	// With few stacks, the site is lost before the nodes have announced their new standby.
	s := startBehindSidecars(t, p, selected, "--to", p.Standby.Node(1).AMQP)
	cells := s.meet(t, name, (*protectedSites).loseDistantSite)
	for i, c := range cells {
		c.repeated = nil // a job that was published and done in the lost part is published again
		s.apps[i].wantUnnoticed(t, name, c)
	}
	t.Log(table(selected, map[string][]cell{name: cells}))
}

func startBehindSidecars(t *testing.T, p *harness.Pair, selected []installed, args ...string) *protectedSites {
	s := &protectedSites{sites: &sites{Pair: p, serving: p.Source.Node(1)}}
	d := deployment{replicas: *replicas, callSeconds: 15, route: func(t *testing.T, _ *sites) string {
		s.sidecars = append(s.sidecars, harness.StartSidecar(t, "amqp://"+s.serving.AMQP, args...))
		return s.sidecars[len(s.sidecars)-1].AMQP
	}}
	s.apps = d.startAll(t, s.sites, selected)
	beginCounting(t, s.apps, s.serving)
	return s
}

// meet causes a fault, and returns the cell of each application.
func (s *protectedSites) meet(t *testing.T, name string, cause func(*protectedSites, *testing.T)) []cell {
	before := s.resumes(t)
	cause(s, t)
	cells := settleAll(s.apps, s.serving)
	var processes []*process
	for _, a := range s.apps {
		a.ledger.begin()
		processes = append(processes, a.processes...)
	}
	for i, now := range s.resumes(t) {
		if p := processes[i]; now == before[i] && !p.connectsPerMessage() {
			t.Errorf("the fault %q has not reached the %s of %s", name, p.role, p.app.name)
		}
	}
	return cells
}

func (a *application) wantUnnoticed(t *testing.T, fault string, c cell) {
	if c.String() != (cell{}).String() {
		t.Errorf("%s has noticed the fault %q: %v (%v). Its output:\n%s", a.name, fault, c, c.stuck, c.output)
	}
}

// resumes returns each sidecar's count of resumed connections.
func (s *protectedSites) resumes(t *testing.T) (counts []float64) {
	for _, sidecar := range s.sidecars {
		metrics, err := sidecar.Metrics(t.Context())
		must(t, err)
		counts = append(counts, metrics["understudy_sidecar_resumes_total"])
	}
	return counts
}

func (s *protectedSites) atEachNode(t *testing.T, fault func(*testing.T)) {
	for _, s.serving = range s.Source.Members() {
		fault(t)
	}
}

func (s *protectedSites) moveVhosts(t *testing.T) {
	var moving sync.WaitGroup
	for _, a := range s.apps {
		var vhost struct{ Group int }
		must(t, s.serving.Get(t.Context(), "/api/vhosts/"+a.id, &vhost))
		moving.Go(func() {
			if _, err := s.serving.Command(t.Context(), "vhosts", "move", a.id, "--to-group", fmt.Sprint(3-vhost.Group)); err != nil {
				t.Error(err)
			}
		})
	}
	moving.Wait()
}

func (s *protectedSites) switchRoles(t *testing.T) {
	s.switchOver(t)
	s.Source, s.Standby = s.Standby, s.Source
}

func (s *protectedSites) promoteByForce(t *testing.T) {
	s.Source.KillAll()
	s.takeOver(t, "promote?force=true")
	s.bringBack(t)
}

// silenceSite freezes the primary's processes, whose connections then stay open and carry nothing.
func (s *protectedSites) silenceSite(t *testing.T) {
	for _, n := range s.Source.Members() {
		must(t, n.Pause())
	}
	s.serving = s.Standby.Node(1)
	for _, a := range s.apps {
		must(t, a.awaitProgress())
	}
	s.Source.KillAll()
	s.bringBack(t)
}

// bringBack starts the former primary, which rejoins as the standby.
func (s *protectedSites) bringBack(t *testing.T) {
	s.Source, s.Standby = s.Standby, s.Source
	for _, n := range s.Standby.Members() {
		must(t, n.Start())
	}
}

// loseDistantSite loses the primary together with the entries that are on their way to the standby.
func (s *protectedSites) loseDistantSite(t *testing.T) {
	s.CutLinks()
	s.Source.KillAll()
	time.Sleep(failoverAfter) // longer than some libraries allow a handshake
	s.takeOver(t, "promote?force=true")
}
