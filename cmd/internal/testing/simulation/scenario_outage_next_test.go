package simulation

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// nextRequests has the request of each command that a problem may advise in an outage.
var nextRequests = map[string]struct{ path, body string }{
	"standby promote":          {"/api/link/promote", ""},
	"standby promote --force":  {"/api/link/promote?force=true", ""},
	"standby rejoin":           {"/api/link/rejoin", ""},
	"failover claim --force":   {failoverPath + "claim", forced},
	"failover disable --force": {failoverPath + "disable", forced},
}

// awaitNext returns the command of the node's worst problem that has one.
func (n *Node) awaitNext() (next *api.NextCommand) {
	n.world.t.Helper()
	n.world.Await(n.Name+" shows a command", func() error {
		var problems []api.Problem
		err := n.world.Operator.Get(n, "/api/problems", &problems)
		for _, p := range problems {
			if next = p.Next; next != nil && strings.Contains(p.Remedy, next.String()) {
				return nil
			}
		}
		return fmt.Errorf("its problems are %+v (error: %v)", problems, err)
	})
	return next
}

// followNext gives the command that the node shows, which must succeed at once. It returns the node
// that has received the command.
func (n *Node) followNext() (at *Node) {
	n.world.t.Helper()
	next := n.awaitNext()
	if at = n; next.At == api.AtOtherSite {
		at = n.Site.Other().contact()
	}
	command, _, _ := strings.Cut(strings.Join(next.Words, " "), " --other-site")
	at.mustSubmit(http.MethodPost, nextRequests[command].path, nextRequests[command].body)
	return at
}

// outageSetups bring a started pair with a witness into each state of automatic failover.
var outageSetups = map[string]func(linkedSites){
	"never enabled": func(linkedSites) {},
	"protected":     linkedSites.enableFailover,
	"paused": func(p linkedSites) {
		p.enableFailover()
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"pause", "{}")
	},
	"disabled": func(p linkedSites) {
		p.enableFailover()
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"disable", "{}")
	},
}

// outageLosses lose one site, and return the other.
var outageLosses = map[string]func(linkedSites) *Site{
	"the primary": func(p linkedSites) *Site {
		p.primary.killNodes()
		return p.standby
	},
	"the standby": func(p linkedSites) *Site {
		p.standby.killNodes()
		if n := p.primary.contact(); mustGet[api.Link](n, "/api/link").Failover == nil { // confirms wait until the operator decides
			n.mustSubmit(http.MethodPost, removalPath, forced)
		}
		return p.primary
	},
	"the primary's volumes": func(p linkedSites) *Site {
		p.primary.killNodes()
		for _, n := range p.primary.Nodes {
			n.disk = pagecache.New(1)
			n.ServeLink()
		}
		p.primary.Start()
		return p.standby
	},
	"the promoted site": func(p linkedSites) *Site {
		p.standby.contact().mustSubmit(http.MethodPost, switchoverPath, "{}")
		p.standby.killNodes()
		return p.primary
	},
}

func TestInEveryOutageTheCommandThatIsShownRestoresTheService(t *testing.T) {
	cases := map[string]func(linkedSites) *Site{}
	for state, setUp := range outageSetups {
		for lost, lose := range outageLosses {
			for _, also := range []string{"", " and the witness"} {
				cases[state+" without "+lost+also] = func(p linkedSites) *Site {
					setUp(p)
					p.primary.contact().storeWork(1)
					p.awaitCaughtUp()
					if also != "" {
						p.cutWitnessFrom(p.Nodes())
					}
					return lose(p)
				}
			}
		}
	}
	runCases(t, cases, func(w *World, strike func(linkedSites) *Site) {
		n := strike(addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).withMemoryStore().start()).contact()
		time.Sleep(2 * failoverBound)
		if !anyActive([]*Node{n}) {
			n.mustRefuse(http.MethodPost, "/api/link/invitations", "{}", n.awaitNext().String())
			n.followNext()
		}
		n.awaitServing()
		n.awaitJobs(2)
	})
}

// startRivals returns a revived primary, and its former standby, which has returned with a message of
// its own.
func startRivals(w *World) (revived, returned *Node, exported *atomic.Int64) {
	p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start()
	p.enableFailover()
	revived, returned = p.primary.contact(), p.standby.contact()
	revived.storeWork(2)
	revived.Kill()
	returned.awaitServing()
	returned.Kill()
	revived.Config.LinkSource = p.standby.LinkAddresses()[0]
	revived.Config.LinkTokenFile = revived.WriteFile("presented-token", LinkToken)
	revived.Start()
	revived.awaitText("/api/problems", api.ProblemFenced)
	revived.followNext().awaitServing()
	time.Sleep(time.Second)
	exported = p.standby.countExports()
	returned.Start()
	returned.awaitHeldBack("has claimed")
	revived.awaitText("/api/problems", api.ProblemSplitBrain)
	return revived, returned, exported
}

func TestASiteThatReturnsAfterARevivalExportsItsOwnMessages(t *testing.T) {
	Run(t, 1, func(w *World) {
		revived, returned, exported := startRivals(w)
		revived.followNext().awaitRejoined()
		returned.awaitText("/api/problems", api.ProblemLostTailFile)
		if rejoin := mustGet[api.Rejoin](revived, "/api/link/rejoin"); exported.Load() != 1 || rejoin.Reason != "" {
			w.Errorf("%d messages were exported, want 1; the rejoin is %+v", exported.Load(), rejoin)
		}
	})
}

func TestNoCommandWithoutForceLetsADisplacedClusterStopTheActiveOne(t *testing.T) {
	routes, err := os.ReadFile("../tidy/testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	runCases(t, map[string]bool{"it knows of the claim": true, "it cannot read the witness": false}, func(w *World, knows bool) {
		displaced, active, _ := startRivals(w)
		if !knows {
			partition(w, []string{displaced.Name}, []string{WitnessName})
		}
		active.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		if knows {
			displaced.awaitText("/api/problems", api.ProblemOtherSite)
			displaced.mustRefuse(http.MethodPost, "/api/link/rejoin", "", "may not be the active site")
		}
		for line := range strings.Lines(string(routes)) {
			path, method, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(path, "/api/link/") && method != http.MethodGet {
				w.Eventf("%s %s: %v", method, path, displaced.submit(method, path, "{}"))
				time.Sleep(time.Second)
				active.storeWork(1)
			}
		}
	})
}
