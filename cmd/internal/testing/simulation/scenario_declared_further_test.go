package simulation

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// startWithFurtherSite starts a described pair without backups, and adds a further standby that has a token in place of the
// sites' secret. For unlisted, see Node.Unlisted.
func startWithFurtherSite(w *World, mode string, unlisted bool) (d *description, primary, standby, far *Node) {
	d = describe(w, 1, false)
	d.change(func(c *config.Config) {
		c.ReplicationMode = mode
		c.BackupTo, c.BackupS3Endpoint, c.BackupS3Region, c.BackupS3CredentialsFile = "", "", "", ""
	})
	pair := w.Nodes()
	for _, n := range pair {
		n.ServeLink()
		n.Unlisted = unlisted
		n.Start()
	}
	w.AwaitReady()
	far = w.addSiteOfGroups("c", 1, 1).Nodes[0]
	far.ServeLink()
	far.Config.SiteName = "c"
	far.Config.Standby = true
	far.Config.LinkSource = pair[0].Name + linkPort
	far.Config.LinkTokenFile = far.Config.LinkFenceTokenFile
	far.Unlisted = unlisted
	far.Start()
	w.AwaitReady()
	if !unlisted {
		pair[0].awaitText("/api/problems", "It lacks the nodes of site c.")
	}
	for _, n := range pair {
		n.Config.Sites += ",c=" + far.Name + linkPort
		n.Stop()
		n.Start()
		w.AwaitReady()
	}
	time.Sleep(noticeTime)
	w.Must("the settings are in force", d.inForce())
	d.sendOne(pair[0])
	far.awaitWorkCount(1)
	return d, pair[0], pair[1], far
}

func TestEmptiedSitesFoundNoPrimaryBesideAFurtherSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		d, primary, standby, far := startWithFurtherSite(w, "sync", false)
		d.wipe(primary, standby)
		far.awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		d.apply([]*Node{primary, standby})
		w.Await("the founder waits", func() error { return primary.shows("/health/ready", false, "nodes of site c have not answered") })
		d.wantAll(far.Site)
	})
}

func TestAnEmptySiteReleasesNoConfirmsThatWaitForAFurtherSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		d, primary, standby, far := startWithFurtherSite(w, "sync", false)
		primary.mustSubmit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter,
			`{"value":{"link-confirm":"sync","sites":["a","c"]}}`)
		primary.Site.awaitSynchronous(far.Site)
		partition(w, []string{far.Name}, []string{primary.Name, standby.Name})
		d.wipe(standby)
		d.takeOver(far.Site)
		stop := d.publish()
		standby.Start()
		w.AwaitReadyOf(standby.Site)
		time.Sleep(30 * time.Second)
		stop()
		primary.awaitText("/api/link", `"name":"c"`)
		d.wantAll(far.Site)
	})
}

func TestAFurtherSiteKeepsNoFormerPrimaryFromFencingItself(t *testing.T) {
	runCases(t, map[string]bool{"listed": false, "unlisted": true}, func(w *World, unlisted bool) {
		d, former, present, far := startWithFurtherSite(w, "", unlisted)
		present.Config.Sites, _, _ = strings.Cut(present.Config.Sites, ",c=") // or it would take no standby without a list
		present.Stop()
		present.Start()
		time.Sleep(noticeTime)
		partition(w, []string{far.Name}, []string{present.Name})
		giveBack := d.replaceVolumes(former.Site)
		d.takeOver(present.Site)
		far.Stop()
		former.Start()
		w.AwaitReadyOf(former.Site)
		present.Stop()
		giveBack()
		far.Start()
		far.awaitText("/api/link", `"state":"following"`)
		present.Start()
		former.awaitText("/api/link", `"fenced":true`)
	})
}

func TestAnEmptySiteWaitsBesideAFurtherOneThatThePrimaryHasNotListed(t *testing.T) {
	Run(t, 1, func(w *World) {
		d, primary, standby, far := startWithFurtherSite(w, "", true)
		readers := []string{far.Site.readerName(), standby.Site.readerName()}
		far.Stop()
		d.wipe(standby)
		standby.Start()
		w.Await("the empty site waits", func() error { return standby.shows("/health/ready", false, "cannot tell its standbys apart") })
		for _, name := range readers {
			primary.awaitText("/api/link", name)
		}
	})
}

func TestAnEmptySiteEndsNoFencingOfAFurtherSite(t *testing.T) {
	Run(t, 2, func(w *World) {
		d, primary, standby, far := startWithFurtherSite(w, "", false)
		far.Site.takeOver(primary.Site)
		w.AwaitStandbys(far.Site, standby.Site)
		heal := partition(w, []string{far.Name}, []string{primary.Name, standby.Name})
		d.wipe(standby)
		standby.Start()
		time.Sleep(noticeTime)
		primary.awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		w.Await("the empty site waits", func() error { return standby.shows("/health/ready", false, "is not known to refuse clients") })
		w.Must("the risk is reported", primary.shows("/api/link", true, `"split_brain_suspected":true`))
		heal()
		w.AwaitStandbys(primary.Site, standby.Site)
		if far.admitsClient() == nil {
			w.Errorf("the further site still serves")
		}
	})
}
