package simulation

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	oldSecret = "5c1f0b7e9a3d48c2b6e4f1a7d09c3e85"
	newSecret = "e27a94d0c6b1f8357d2e0a9b4c7f1e63"
)

// startWithSecretFiles starts a described deployment in which each node has a file of its own for both shared secrets.
func startWithSecretFiles(w *World, sites ...string) *description {
	d := describeSites(w, 3, true, sites...)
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
		d := startWithSecretFiles(w, "a", "b")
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
		d := startWithSecretFiles(w, "a", "b")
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

// A third site has no pinned keys, so its open connections have only the signature of the former secret.
func TestTheSitesSecretRotatesWhileConfirmsWaitForAThirdSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startWithSecretFiles(w, "a", "b", "c")
		primary := d.awaitAllStandbys()
		pair := mustGet[api.Pair](primary.contact(), "/api/link/pair")
		unpinned := d.Sites[1]
		if pair.Other.Nodes[0].Address == unpinned.LinkAddresses()[0] {
			unpinned = d.Sites[2]
		}
		primary.ChooseSynchronous(primary, unpinned)
		primary.awaitSynchronous(unpinned)
		for _, secrets := range [][]string{{oldSecret, newSecret}, {newSecret, oldSecret}, {newSecret}} {
			d.install(w.Nodes(), secrets...)
			for _, s := range d.Sites {
				d.reload(s)
			}
			for range 30 {
				began := time.Now()
				d.sendOne(primary.Nodes[0])
				w.Must("replication stays synchronous", d.synchronous(primary.Nodes[0]))
				if took := time.Since(began); took > 2*time.Second {
					w.Errorf("a confirm took %v", took)
				}
				time.Sleep(300 * time.Millisecond)
			}
		}
		w.AwaitStandbys(primary, d.besides(primary)...)
		d.wantAll(primary)
	})
}
