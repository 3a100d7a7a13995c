//go:build interop

package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const protected = "protected: If this site is lost now"

// healthy fails if a site has a problem, other than one of a busy host or one that the other site reports.
const healthy = `understudy problems >problems || grep -q since problems
! grep '^warning\|^critical' problems | grep -Ev '\(([a-z]+-(slow|starved|filling|unhealthy)),'`

// deployment is the recommended one of two sites. Its application runs at the second.
type deployment struct {
	*world
	east, west *cluster
	install    string // the manual's script for the site east
	login      string // the manual's variables for the commands at the site east
	app        *application
}

// The steps build on each other, because a deployment takes long to start.
func TestTwoSitesKeepEveryConfirmedMessage(t *testing.T) {
	d := deploy(t)
	for _, step := range []struct {
		name string
		take func()
	}{
		{"drains of all hosts", d.drainAllHosts},
		{"growth and shrinking", d.growAndShrink},
		{"larger volumes", d.enlargeVolumes},
		{"a switchover", func() { d.switchOver(d.west) }},
		{"a switchover back", func() { d.switchOver(d.east) }},
		{"the loss of the first site", d.east.lose},
		{"its reinstallation", d.reinstallFirstSite},
	} {
		step.take()
		d.app.progresses(step.name)
	}
	d.app.stop()
	d.app.check()
	d.restoreAfterLosingBothSites()
}

// deploy follows the manual.
func deploy(t *testing.T) *deployment {
	w := newWorld(t, "east", "west")
	steps := w.blocks(installPage, "Two sites")
	d := &deployment{world: w, east: w.clusters[0], west: w.clusters[1], install: steps[1]}
	w.startStores()
	d.describe(steps[0])
	d.installAt(d.east)
	d.installAt(d.west)
	w.await(steps[2], protected)
	d.login, _, _ = strings.Cut(steps[2], "understudy standby status")
	w.run(steps[3])
	d.west.startSidecar()
	d.app = d.west.startApplication(strings.TrimSpace(w.run("cat deployment/secret/password")))
	return d
}

// describe runs the manual's script that writes the Secret's files and the values.
func (d *deployment) describe(script string) {
	d.run("cp stores.crt witness-ca.crt; cp stores.crt s3-ca.crt\n" + script)
	d.run(`sed -i 's/^settings:$/&\n    failover-after: 20s/' deployment/*/values.yaml`) // a busy host must not cause a failover
}

func (d *deployment) installAt(c *cluster) {
	c.use()
	d.run(strings.ReplaceAll(d.install, "east", c.name))
}

// at returns a script whose commands go to a site.
func (d *deployment) at(c *cluster, script string) string {
	return strings.ReplaceAll(d.login, "east", c.name) + script
}

// awaitPair waits until the sites are a protected pair without problems, whose primary takes the backups.
func (d *deployment) awaitPair(primary *cluster) {
	d.t.Helper()
	for _, c := range d.clusters {
		c.use()
		d.run(rollout)
	}
	d.await(d.at(primary, "understudy standby status"), protected)
	d.awaitBackup(primary)
	for _, c := range d.clusters {
		d.await(d.at(c, healthy))
	}
}

// awaitBackup waits until the backup has everything that was confirmed so far.
func (d *deployment) awaitBackup(primary *cluster) {
	d.t.Helper()
	now := time.Now()
	must(d.t, harness.Await(stepTimeout, func(ctx context.Context) error {
		var backup struct{ Until time.Time }
		out, err := d.try(ctx, d.at(primary, "understudy backup show --json"))
		if err != nil || json.Unmarshal([]byte(out), &backup) != nil || !backup.Until.After(now) {
			return fmt.Errorf("the backup does not reach %v: %s (%v)", now, out, err)
		}
		return nil
	}))
}

// drainAllHosts drains the next host as soon as the last is free, as a cluster's upgrade does.
func (d *deployment) drainAllHosts() {
	for _, c := range d.clusters {
		c.use()
		for host := 1; host <= c.hosts; host++ {
			d.run(fmt.Sprintf("kubectl drain host-%d --timeout=10m; kubectl uncordon host-%[1]d", host))
		}
	}
	d.awaitPair(d.east)
	for _, c := range d.clusters {
		c.checkSeparateHosts()
	}
}

func (d *deployment) growAndShrink() {
	const resize = "helm upgrade understudy understudy-VERSION.tgz --reuse-values --set moreNodes="
	d.east.use()
	d.east.addHosts(1)
	d.run(resize + "1\n" + rollout)
	d.await(d.at(d.east, "understudy nodes list"), "understudy-4.")
	d.app.progresses("the growth")
	d.refuses(resize+"0", "the pod understudy-4 still serves")
	d.run(d.at(d.east, d.blocks(chartPage, "Remove a node")[0]))
	d.awaitPair(d.east)
}

func (d *deployment) enlargeVolumes() {
	d.east.use()
	before := d.east.pods.get("understudy-1").Metadata.UID
	d.refuses("helm upgrade understudy understudy-VERSION.tgz --reuse-values --set volume.size=20Gi", "Enlarge the volumes")
	d.run(d.blocks(chartPage, "Enlarge the volumes")[0] + rollout)
	d.await("kubectl get persistentvolumeclaims -o jsonpath={..status.capacity.storage}", "20Gi 20Gi 20Gi")
	if d.east.pods.get("understudy-1").Metadata.UID != before {
		d.t.Error("the pods were replaced")
	}
}

func (d *deployment) refuses(script, text string) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.ctx, stepTimeout)
	defer cancel()
	if _, err := d.try(ctx, script); err == nil || !strings.Contains(err.Error(), text) {
		d.t.Fatalf("%s: got %v, want %q", script, err, text)
	}
}

func (d *deployment) switchOver(to *cluster) {
	d.await(d.at(to, "understudy standby plan"), "can be done")
	d.run(d.at(to, "understudy standby switchover"))
	d.awaitPair(to)
}

// lose kills the site's pods at once, and discards all that it had.
func (c *cluster) lose() {
	c.cutPower()
	c.use()
	c.run(`helm uninstall understudy --wait --cascade=foreground --timeout=10m
kubectl delete secret understudy
kubectl delete persistentvolumeclaims --all`)
	c.restorePower()
}

// reinstallFirstSite checks that the site that founded the deployment returns as the standby.
func (d *deployment) reinstallFirstSite() {
	d.installAt(d.east)
	d.awaitPair(d.west)
}

func (d *deployment) restoreAfterLosingBothSites() {
	d.awaitBackup(d.west)
	d.run("kubectl --context west delete pod worker")
	d.east.cutPower()
	d.west.lose()
	d.east.lose()
	d.installAt(d.east)
	d.installAt(d.west)
	for _, c := range d.clusters {
		c.use()
		d.run(d.blocks(chartPage, "Restore after the loss of both sites")[0])
	}
	d.awaitPair(d.east)
	d.west.startSidecar()
	d.app.check()
	d.t.Logf("%s: the restore has all messages", time.Now().Format(time.TimeOnly))
}
