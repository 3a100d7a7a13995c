package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// besides returns all sites but one.
func (d *description) besides(s *Site) []*Site {
	return slices.DeleteFunc(slices.Clone(d.Sites), func(x *Site) bool { return x == s })
}

// declare makes the setting sites list some sites, and restarts the running nodes one at a time.
func (d *description) declare(sites ...*Site) {
	var listed []string
	for _, s := range sites {
		for _, address := range s.LinkAddresses() {
			listed = append(listed, s.Name+"="+address)
		}
	}
	for _, s := range sites {
		for _, n := range s.Nodes {
			n.Config.Sites = strings.Join(listed, ",")
			if n.Running() {
				n.Stop()
				n.Start()
				d.Await(n.Name+" is ready", func() error { return d.Operator.Ready(n) })
				time.Sleep(time.Second)
			}
		}
	}
}

// awaitAllStandbys is awaitProtection for any number of sites. The primary must know no others.
func (d *description) awaitAllStandbys() (primary *Site) {
	primary = d.awaitProtection()
	d.AwaitStandbys(primary, d.besides(primary)...)
	l := mustGet[api.Link](primary.contact(), "/api/link")
	standbys := slices.DeleteFunc(l.Holds, func(h api.LinkHold) bool { return !strings.HasPrefix(h.Name, "standby-") })
	if len(l.Roster) != len(d.Sites) || len(standbys) != len(d.Sites)-1 {
		d.Errorf("the list of sites is %+v, and the log is retained for %+v", l.Roster, standbys)
	}
	return primary
}

// synchronousStandby returns the site for which a primary's confirms wait.
func (d *description) synchronousStandby(primary *Site) *Site {
	roster := mustGet[api.Link](primary.contact(), "/api/link").Roster
	name := roster[slices.IndexFunc(roster, func(x api.LinkSite) bool { return x.Synchronous })].Name
	return d.Sites[slices.IndexFunc(d.Sites, func(s *Site) bool { return s.Name == name })]
}

// forgetAsAdvised runs each command standby forget that a page of the nodes names, until the primary lists no lost cluster.
func (d *description) forgetAsAdvised(primary *Site, lost []string, nodes []*Node, path string) {
	advice := regexp.MustCompile(`standby forget (--force )?(standby-[\w-]+)`)
	d.Await("the advice works", func() (err error) {
		for _, n := range nodes {
			_, text, _ := n.getText(path)
			if found := advice.FindStringSubmatch(text); found != nil {
				d.Eventf("%s advises: %s", n.Name, found[0])
				target := fmt.Sprintf("/api/link/readers/%s?force=%t", found[2], found[1] != "")
				_ = request(http.MethodDelete, target, nil)(primary.contact())
			}
		}
		for _, reader := range lost {
			err = errors.Join(err, primary.contact().omits("/api/link", strings.TrimPrefix(reader, "standby-")+`","name"`))
		}
		return err
	})
}

func (n *Node) omits(path, unwanted string) error {
	_, text, err := n.getText(path)
	if strings.Contains(text, unwanted) {
		return fmt.Errorf("%s at %s has %s", path, n.Name, unwanted)
	}
	return err
}

// remove takes a standby out of the deployment, as the manual says.
func (d *description) remove(primary, standby *Site) {
	reader := standby.readerName()
	standby.killNodes()
	d.Sites = d.besides(standby)
	d.declare(d.Sites...)
	d.forgetAsAdvised(primary, []string{reader}, primary.Nodes[:1], "/api/problems")
}

// siteSetbacks strike a deployment of several sites.
var siteSetbacks = []func(d *description, primary *Site){
	func(d *description, _ *Site) { // a node gets a new volume
		setbacks[0](d, nil, nil)
	},
	func(d *description, primary *Site) { // the primary is installed anew
		setbacks[1](d, primary, d.synchronousStandby(primary))
	},
	func(d *description, primary *Site) { // the primary returns with its data
		setbacks[4](d, primary, d.synchronousStandby(primary))
	},
	func(d *description, primary *Site) { // one standby or all are installed anew
		lost := d.besides(primary)
		if d.random.IntN(3) > 0 {
			lost = []*Site{Pick(d.random, lost)}
		}
		var nodes []*Node
		var readers []string
		for _, s := range lost {
			nodes, readers = append(nodes, s.Nodes...), append(readers, s.readerName())
		}
		d.wipe(nodes...)
		d.apply(nodes)
		if !d.automatic() { // with a witness, no command is needed
			d.forgetAsAdvised(primary, readers, nodes, "/health/ready")
		}
	},
	func(d *description, primary *Site) { // any standby becomes the primary
		next := Pick(d.random, d.besides(primary))
		pauses := d.automatic() && next != d.synchronousStandby(primary)
		if pauses {
			d.Await("failover pauses", func() error { return failoverCommand("pause", api.FailoverChange{})(primary.contact()) })
		}
		d.Await("a switchover", func() error { return switchoverCommand(next.contact()) })
		d.rejoin(next)
		if pauses {
			d.Await("failover resumes", func() error { return failoverCommand("resume", api.FailoverChange{})(next.contact()) })
		}
	},
}

func TestAnyDeclaredSiteCanBeAddedLostEmptiedAndRemoved(t *testing.T) {
	Run(t, 3, func(w *World) {
		shape := w.Random("shape")
		d := describeSites(w, Pick(shape, []int{1, 1, 3}), shape.IntN(2) == 0, "a", "b", "c")
		stop := sync.OnceFunc(d.publish())
		w.Cleanup(stop)
		if pair := d.Sites[:2]; shape.IntN(2) == 0 {
			d.declare(pair...)
			d.apply(slices.Concat(pair[0].Nodes, pair[1].Nodes))
			w.AwaitStandbys(pair[0], pair[1])
			d.declare(d.Sites...)
			d.apply(d.Sites[2].Nodes)
		} else {
			d.apply(w.Nodes())
		}
		for range 3 {
			primary, at := d.awaitAllStandbys(), d.random.IntN(len(siteSetbacks))
			w.Eventf("setback %d", at)
			siteSetbacks[at](d, primary)
		}
		primary := d.awaitAllStandbys()
		removed := Pick(d.random, d.besides(primary))
		d.remove(primary, removed)
		primary = d.awaitAllStandbys()
		stop()
		d.wantAll(primary)
	})
}

func TestAPairThatWasMadeByHandAdoptsTheSettingsWithoutANewSnapshot(t *testing.T) {
	runCases(t, map[string]Link{"invitation": ByInvitation, "token": ByToken}, func(w *World, link Link) {
		d := describeSites(w, 3, true, "a", "b", "c")
		all, declared := w.Sites, w.Nodes()[0].Config
		w.Sites = all[:2]
		for _, n := range w.Nodes() {
			n.Config.Sites, n.Config.SitesSecretFile = "", ""
		}
		link(w, all[0], all[1])
		standby := d.besides(d.awaitAllStandbys())[0]
		before := standby.readerName()
		stop := sync.OnceFunc(d.publish())
		w.Cleanup(stop)
		for _, n := range w.Nodes() { // the primary must accept the token until the standby has the secret
			n.Config.SitesSecretFile = declared.SitesSecretFile
			n.Config.PairFile, n.Config.LinkSource, n.Config.LinkTokenFile = "", "", ""
			n.Config.Standby = false
		}
		d.declare(all[:2]...)
		d.awaitAllStandbys()
		for _, n := range w.Nodes() {
			n.Config.LinkFenceTokenFile, n.Config.LinkTLSCert, n.Config.LinkTLSKey, n.Config.LinkTLSCA = "", "", "", ""
			n.Config.Link = ""
		}
		w.Sites = all
		d.declare(all...)
		all[2].Start()
		primary := d.awaitAllStandbys()
		if primary != all[0] || standby.readerName() != before {
			w.Errorf("site %s is the primary, and the standby has become %s", primary.Name, standby.readerName())
		}
		setbacks[4](d, primary, d.synchronousStandby(primary))
		primary = d.awaitAllStandbys()
		stop()
		d.wantAll(primary)
	})
}

func TestARemovedPartnerLosesItsPinnedKeys(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := describeSites(w, 1, true, "a", "b", "c")
		primary, partner := d.Sites[0], d.Sites[1]
		d.declare(primary, partner)
		d.apply(slices.Concat(primary.Nodes, partner.Nodes))
		w.AwaitStandbys(primary, partner)
		d.declare(d.Sites...)
		d.Sites[2].Start()
		d.awaitAllStandbys()
		d.remove(primary, partner)
		d.awaitAllStandbys()
		primary.contact().awaitText("/api/link/pair", `"nodes":[],"revoked"`)
		partner.Start()
		partner.contact().awaitText("/api/link", "not pinned")
		partner.killNodes()
	})
}

func TestAFormerPrimaryLearnsOfALostSuccessorFromAThirdSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := describeSites(w, 1, false, "a", "b", "c")
		d.apply(w.Nodes())
		former := d.awaitAllStandbys()
		successor := d.synchronousStandby(former)
		third := slices.DeleteFunc(d.besides(former), func(s *Site) bool { return s == successor })[0]
		former.killNodes()
		d.takeOver(successor)
		w.AwaitStandbys(successor, third)
		successor.awaitSynchronous(third)
		d.sendOne(successor.Nodes[0])
		d.wipe(successor.Nodes...)
		former.Start()
		successor.Start()
		former.contact().awaitText("/api/link", `"fenced":true`)
		w.Await("the empty site waits", func() error { return successor.Nodes[0].shows("/health/ready", false, "does not serve clients") })
		d.takeOver(third)
		w.AwaitStandbys(third, successor)
		d.wantAll(third)
	})
}

func TestARemovedFormerPrimaryIsNamed(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := describeSites(w, 1, true, "a", "b", "c")
		d.apply(w.Nodes())
		former := d.awaitAllStandbys()
		successor, cluster := d.synchronousStandby(former), mustGet[api.Link](former.contact(), "/api/link").Cluster
		former.killNodes()
		d.takeOver(successor)
		w.Sites = d.besides(former)
		d.declare(w.Sites...)
		successor.contact().awaitText("/api/problems", "at the primary: understudy standby forget former-source-"+cluster)
		successor.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/former-source-"+cluster, "")
		d.awaitAllStandbys()
	})
}
