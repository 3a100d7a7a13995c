package simulation

import (
	"os"
	"strings"
	"sync"
	"testing"
)

const (
	oldSecret = "5c1f0b7e9a3d48c2b6e4f1a7d09c3e85"
	newSecret = "e27a94d0c6b1f8357d2e0a9b4c7f1e63"
)

// startWithSecretFiles starts a described deployment in which each node has a file of its own for both shared secrets.
func startWithSecretFiles(w *World) *description {
	d := describe(w, 3, true)
	for _, n := range w.Nodes() {
		n.Config.SitesSecretFile = d.realFile("secret", oldSecret)
		n.Config.PeerSecretFile = n.Config.SitesSecretFile
		n.Config.PeerSecretOptional = false
	}
	d.apply(w.Nodes())
	return d
}

func (d *description) install(nodes []*Node, secrets ...string) {
	for _, n := range nodes {
		d.Must("install a secret", os.WriteFile(n.Config.PeerSecretFile, []byte(strings.Join(secrets, "\r\n")), 0o600))
	}
}

func (d *description) reload(s *Site) {
	for _, n := range s.Nodes {
		d.Await(n.Name+" reloads", func() error { return n.reloadTo(n.Config)(n) })
	}
}

func TestSharedSecretsRotateUnderTrafficAndRestarts(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startWithSecretFiles(w)
		d.awaitProtection()
		stop := sync.OnceFunc(d.publish())
		w.Cleanup(stop)
		for _, secrets := range [][]string{{oldSecret, newSecret}, {newSecret, oldSecret}, {newSecret}} {
			for _, s := range d.Sites {
				early := Pick(d.random, s.Nodes) // it is one step ahead of all others
				d.install([]*Node{early}, secrets...)
				early.Stop()
				early.Start()
				d.AwaitReady()
				d.install(s.Nodes, secrets...)
				d.reload(s)
			}
		}
		d.wipe(d.other(d.awaitProtection()).Nodes...)
		for _, n := range w.Nodes() {
			if !n.Running() {
				n.Start()
			}
		}
		primary := d.awaitProtection()
		stop()
		d.wantAll(primary)
	})
}

func TestTheStatusNamesASecretThatDiffers(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startWithSecretFiles(w)
		primary := d.awaitProtection()
		standby := d.other(primary)
		shows := func(s *Site, text string) {
			w.Await("the status says "+text, func() error { return s.contact().shows("/api/status", true, text) })
		}
		d.install(standby.Nodes[1:2], oldSecret, newSecret)
		shows(standby, "The peer-secret in force on understudy@2 differs from its file")
		d.reload(standby)
		shows(standby, "the fingerprint of peer-secret")
		d.install(standby.Nodes[1:2], newSecret)
		d.reload(standby)
		shows(standby, "refuses the peer-secret of")
		d.install(standby.Nodes, newSecret)
		d.reload(standby)
		shows(primary, "have another secret")
		d.install(primary.Nodes, newSecret)
		d.reload(primary)
		w.Await("no difference is left", d.inForce)
	})
}
