package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// startWithFurtherSite starts a described pair without backups, and adds a further standby as the manual says.
func startWithFurtherSite(w *World, mode string) (d *description, primary, standby, far *Node) {
	d = describe(w, 1, false)
	d.change(func(c *config.Config) {
		c.ReplicationMode = mode
		c.BackupTo, c.BackupS3Endpoint, c.BackupS3Region, c.BackupS3CredentialsFile = "", "", "", ""
	})
	pair := w.Nodes()
	for _, n := range pair {
		n.ServeLink()
		n.Start()
	}
	w.AwaitReady()
	far = w.addSiteOfGroups("c", 1, 1).Nodes[0]
	far.ServeLink()
	far.Config.SiteName = "c"
	far.Config.Standby = true
	far.Config.LinkSource = pair[0].Name + linkPort
	far.Config.LinkTokenFile = far.Config.LinkFenceTokenFile
	far.Start()
	pair[0].awaitText("/api/problems", "It lacks the site c.")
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
		d, primary, standby, far := startWithFurtherSite(w, "sync")
		d.wipe(primary, standby)
		far.awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		d.apply([]*Node{primary, standby})
		w.Await("the founder waits", func() error { return primary.shows("/health/ready", false, "site c may have the data") })
		d.wantAll(far.Site)
	})
}

func TestAnEmptySiteReleasesNoConfirmsThatWaitForAFurtherSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		d, primary, standby, far := startWithFurtherSite(w, "sync")
		primary.mustSubmit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter, `{"value":{"link-confirm":"sync","sites":["a","c"]}}`)
		primary.Site.awaitSynchronous(far.Site)
		partition(w, []string{far.Name}, []string{primary.Name, standby.Name})
		d.wipe(standby)
		d.takeOver(far.Site)
		stop := d.publish()
		standby.Start()
		d.giveUpStandby(primary.Site)
		w.AwaitReadyOf(standby.Site)
		time.Sleep(30 * time.Second)
		stop()
		primary.awaitText("/api/link", `"name":"c"`)
		d.wantAll(far.Site)
	})
}

func TestAFurtherSiteKeepsNoFormerPrimaryFromFencingItself(t *testing.T) {
	Run(t, 1, func(w *World) {
		d, former, present, far := startWithFurtherSite(w, "")
		partition(w, []string{far.Name}, []string{present.Name})
		giveBack := d.replaceVolumes(former.Site)
		d.takeOver(present.Site)
		far.Stop()
		former.Start()
		w.AwaitReadyOf(former.Site)
		present.Stop()
		giveBack()
		far.Start()
		w.AwaitStandbys(former.Site, far.Site)
		present.Start()
		former.awaitText("/api/link", `"fenced":true`)
	})
}
