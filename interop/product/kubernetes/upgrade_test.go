//go:build interop

package kubernetes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// rollout waits until all nodes run the current template and are ready.
const rollout = "kubectl rollout status statefulset/understudy --timeout=10m"

func TestAnInstallationOfTheFormerChartIsUpgradedWithItsValues(t *testing.T) {
	w := newWorld(t, "only")
	c := w.clusters[0]
	c.use()
	source, err := filepath.Abs(repository + "/interop/upgrade/testdata/" + formerVersion + ".tar.gz")
	must(t, err)
	w.run("tar -xzf " + source + " deploy") // the chart links to files beside it

	// Two hosts for three nodes: the former chart accepted that, so the upgrade must too.
	w.run("kubectl cordon host-3; kubectl create configmap understudy-ca")
	install := w.blocks(installPage, "One site for a trial")[0]
	former := strings.NewReplacer(image, formerImage, "understudy-VERSION.tgz", "deploy/chart", "PASSWORD", "a-password",
		" --set peerSecret=understudy", "") // the former chart needed none
	w.run(former.Replace(install) + rollout)
	c.startSidecar("amqps://east.example.com:5671,amqps://west.example.com:5671", "understudy:5672",
		"        - --tls-ca=/etc/understudy/ca/ca.crt\n", "")
	app := c.startApplication("a-password")

	w.run("helm upgrade understudy understudy-VERSION.tgz --reuse-values --set settings.peer-secret-optional=true --set image=" + image +
		"\n" + rollout)
	app.progresses("the upgrade")
	cli := fmt.Sprintf("UNDERSTUDY_USER=admin:a-password UNDERSTUDY_ADMIN_URL=http://%s:15672 understudy ",
		c.services.get("understudy").Spec.ClusterIP)
	w.await(cli + "upgrade finish")
	w.await(cli+"problems || true", "shared-host")

	w.run("kubectl uncordon host-3; helm upgrade understudy understudy-VERSION.tgz --reuse-values --set separateHosts=true\n" + rollout)
	c.checkSeparateHosts()
	w.await(cli + "problems >problems || true; grep port-without-tls problems && ! grep shared-host problems") // a trial has no TLS
	app.progresses("the separation of the hosts")
	app.stop()
	app.check()
}

func (c *cluster) checkSeparateHosts() {
	c.t.Helper()
	tenants := map[string]string{}
	for _, p := range c.pods.all() {
		if other := tenants[p.Spec.NodeName]; other != "" {
			c.t.Fatalf("%s and %s share %s", other, p.Metadata.Name, p.Spec.NodeName)
		}
		tenants[p.Spec.NodeName] = p.Metadata.Name
	}
}
