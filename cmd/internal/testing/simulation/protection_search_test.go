package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	protectionPath = "/api/link/protection"
	// The times of detection that docs/standby.md states. Damage must first be found by a check of the files.
	faultDetection  = 20 * time.Second
	damageDetection = time.Minute

	sidecarsFirstReport = 6 * time.Second
)

// modeDefinitions are the values of the cluster's mode, and of the vhosts' policies.
var modeDefinitions = []string{
	`{"link-confirm":"sync"}`, `{"link-confirm":"sync","link-on-loss":"degrade(4s)"}`,
	`{"link-confirm":"bounded","link-max-lag":"3s"}`, `{"link-confirm":"async"}`,
}

// insured is a primary with its standbys and applications.
type insured struct {
	*World
	random     *rand.Rand
	primary    *Site
	standbys   []*Site
	clusters   map[string]*Site // the standbys by their ids
	witnessed  bool
	publishers map[string]*timedPublisher // by vhost
	lossless   map[string]bool            // the vhosts that the operator has made synchronous
	sidecars   []*idleApplication         // only the first stays connected
}

// The test reads the product's answer at a random moment, destroys the primary's site, and compares.
func TestTheLossOfASiteCostsNoMoreThanStated(t *testing.T) {
	Run(t, 3, func(w *World) {
		x := startInsured(w)
		x.wantProtected()
		detected := time.Now()
		for range x.random.IntN(4) {
			if after := Pick(x.random, insuredFaults)(x, x.someStandby()); time.Until(detected) < after {
				detected = time.Now().Add(after)
			}
			time.Sleep(Between(x.random, 0, 6*time.Second))
		}
		if len(x.standbys) > 1 && w.Random("ending").IntN(4) == 0 {
			x.loseSiteInASwitchover()
			return
		}
		time.Sleep(time.Until(detected))
		n := Pick(x.random, slices.Concat(x.primary.Nodes, x.someStandby().Running()))
		asked := time.Now()
		answer := mustGet[api.Protection](n, protectionPath)
		x.primary.killNodes()
		w.Eventf("%s answers %q for %s", n.Name, answer.Summary, answer.Standby)
		x.compareCost(&answer, asked)
	})
}

func startInsured(w *World) *insured {
	random := w.Random("deployment")
	sizes := make([]int, 1+Pick(random, []int{1, 1, 2, 3}))
	for i := range sizes {
		sizes[i] = Pick(random, []int{1, 1, 1, 3})
	}
	sites := w.AddNamedSites(sizes...)
	x := &insured{
		World: w, random: random, primary: sites[0], standbys: sites[1:], witnessed: random.IntN(2) == 0,
		clusters: map[string]*Site{}, publishers: map[string]*timedPublisher{}, lossless: map[string]bool{},
	}
	if x.witnessed {
		linkedSites{World: w}.withMemoryStore()
	}
	w.StartSites()
	for _, s := range x.standbys {
		x.clusters[mustGet[api.Link](s.contact(), "/api/link").Cluster] = s
	}
	if x.witnessed {
		x.primary.contact().awaitSubmit(http.MethodPost, failoverPath+"enable", "{}")
	}
	x.addVhosts()
	for _, host := range []string{"app1", "app2"} {
		x.sidecars = append(x.sidecars, startIdleApplication(host, Pick(random, x.primary.Nodes), host == "app2"))
	}
	return x
}

func (x *insured) addVhosts() {
	isSync := func(definition string) bool { return strings.Contains(definition, `"sync"`) }
	x.primary.createVhost("early", "{}")
	byDefault := x.witnessed
	if x.random.IntN(4) > 0 {
		byDefault = isSync(x.setClusterMode())
	}
	x.primary.createVhost("late", "{}")
	x.primary.createVhost("own", "{}")
	x.lossless = map[string]bool{"early": byDefault, "late": byDefault, "own": isSync(x.setOwnMode())}
	for _, vhost := range []string{"early", "late", "own"} {
		if x.random.IntN(2) == 0 {
			unrelated := `{"pattern":".*","apply-to":"vhost","priority":9,"definition":{"trace":"off"}}`
			x.primary.contact().awaitSubmit(http.MethodPut, "/api/policies/"+vhost+"/trace", unrelated)
		}
		x.publishers[vhost] = startTimedPublisher(Pick(x.random, x.primary.Nodes), vhost)
	}
}

// The next two requests may time out during a fault, and take effect all the same.

func (x *insured) setClusterMode() (definition string) {
	definition = Pick(x.random, modeDefinitions)
	err := x.primary.contact().submit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter, `{"value":`+definition+`}`)
	x.Eventf("the cluster's mode is %s (error: %v)", definition, err)
	return definition
}

func (x *insured) setOwnMode() (definition string) {
	definition = Pick(x.random, modeDefinitions)
	err := x.primary.contact().submit(http.MethodPut, "/api/policies/own/link", linkPolicy(definition))
	x.Eventf("the mode of /own is %s (error: %v)", definition, err)
	return definition
}

// someStandby prefers the first standby, which usually takes over.
func (x *insured) someStandby() *Site {
	return Pick(x.random, append([]*Site{x.standbys[0]}, x.standbys...))
}

// wantProtected checks that every node of the healthy deployment says so, and keeps saying so.
func (x *insured) wantProtected() {
	check := func() error {
		for _, n := range x.Nodes() {
			p := mustGet[api.Protection](n, protectionPath)
			understated := slices.ContainsFunc(p.Vhosts, func(v api.VhostLoss) bool { return x.lossless[v.Vhost] && !isZero(v.Loss) })
			doubted := strings.Contains(p.Summary, sidecarDoubt)
			switch c := p.Connections; {
			case !p.Protected, doubted, n.Site == x.primary && (understated || p.Automatic != x.witnessed):
				return fmt.Errorf("%s: %s", n.Name, p.Summary)
			// After a request, a sidecar keeps a connection of its own until the standby has that request.
			case c == nil || c.Exact < 1 || c.Exact > len(x.sidecars) || c.Noticing != len(x.publishers):
				return fmt.Errorf("%s counts %+v", n.Name, c)
			}
		}
		return nil
	}
	time.Sleep(sidecarsFirstReport) // until then, a sidecar rightly counts as unverified
	x.Await("the deployment is protected", check)
	for range 5 {
		time.Sleep(Between(x.random, 0, 2*time.Second))
		x.Must("the healthy deployment stays protected", check())
	}
}

func isZero(loss *float64) bool { return loss != nil && *loss == 0 }

func (x *insured) compareCost(p *api.Protection, asked time.Time) {
	if !slices.ContainsFunc(p.Vhosts, func(v api.VhostLoss) bool { return v.Loss != nil }) {
		if p.Protected {
			x.Errorf("the deployment is protected, but no loss is known")
		}
		return
	}
	target := x.clusters[strings.TrimPrefix(p.Standby, "standby-")]
	x.takeOver(target, p.Automatic)
	for _, v := range p.Vhosts {
		if publisher := x.publishers[v.Vhost]; publisher != nil && v.Loss != nil {
			publisher.wantKept(target.contact(), asked.Add(-time.Duration(*v.Loss*float64(time.Second))))
		}
	}
	for _, a := range x.sidecars {
		c := p.Connections
		counted := a.channel != nil && c != nil && c.Exact > 0 && c.Stranded+c.Unverified == 0
		if (counted || p.Protected) && !a.continues() {
			x.Errorf("the application at %s hangs, but the answer counted %+v", a.host, c)
		}
	}
}

// takeOver makes a standby serve. If that needs no force, no other standby may promote itself without force.
func (x *insured) takeOver(target *Site, automatic bool) {
	others := slices.DeleteFunc(slices.Clone(x.standbys), func(s *Site) bool { return s == target })
	for _, s := range others { // they neither learn of the promotion, nor take over in the target's place
		partition(x.World, Names(s.Nodes), append(Names(target.Nodes), WitnessName))
	}
	if !automatic && target.contact().submit(http.MethodPost, "/api/link/promote", "") != nil {
		target.contact().awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		others = nil
	}
	x.Await("site "+target.Name+" serves", target.contact().admitsClient)
	for _, s := range others {
		if len(s.Running()) == len(s.Nodes) && s.contact().submit(http.MethodPost, "/api/link/promote", "") == nil {
			x.Errorf("the sites %s and %s were both promoted without force", target.Name, s.Name)
		}
	}
}

// loseSiteInASwitchover checks that at most one standby serves afterwards, although an operator tries to promote each.
func (x *insured) loseSiteInASwitchover() {
	target := x.someStandby()
	for _, s := range x.standbys {
		if s != target { // the first promotion would otherwise hide a second one
			partition(x.World, Names(s.Nodes), Names(target.Nodes))
		}
	}
	if running := target.Running(); len(running) > 0 {
		err := running[0].submit(http.MethodPost, switchoverPath+"?wait=false", "{}")
		x.Eventf("a switchover to site %s begins (error: %v)", target.Name, err)
	}
	time.Sleep(Between(x.random, 0, 4*time.Second))
	x.primary.killNodes()
	time.Sleep(faultDetection)
	var serving []string
	for _, s := range x.standbys {
		serves := func(n *Node) bool {
			return n.admitsClient() == nil || n.submit(http.MethodPost, plainPromotion, "") == nil
		}
		if slices.ContainsFunc(s.Running(), serves) {
			serving = append(serving, s.Name)
		}
	}
	if len(serving) > 1 {
		x.Errorf("the sites %v all serve without force", serving)
	}
}

func TestANodeWithoutReplicasKnowsThatThePairIsProtected(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		proxy := p.primary.AddJoiner()
		proxy.Config.Role = "proxy"
		proxy.Config.Witness = p.primary.Nodes[0].Config.Witness
		proxy.Start()
		proxy.awaitText(protectionPath, "the other takes over and nothing is lost")
	})
}
