package node

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func withCookie(c config.Config, cookie string) config.Config {
	c.PeerSecret = cookie
	c.RabbitMQ.Translated = &rabbitkeys.Result{ImpliedSecret: true}
	return c
}

func wantRefusal(t *testing.T, n *Node, cause string) {
	t.Helper()
	nodetest.Eventually(t, "the node reports: "+cause, func() bool {
		faults := n.groups.Node().Faults()
		return len(faults) > 0 && strings.Contains(faults[0].Detail, cause)
	})
}

func TestANodeWithAnotherCookieStaysOutsideAndSaysWhy(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var nodes []*Node
		for _, c := range nodetest.Together(t, 3) {
			nodes = append(nodes, start(t, withCookie(c, "cookie")))
		}
		ready(t, nodes...)
		stop(t, nodes[2])
		nodes[2] = start(t, withCookie(nodes[2].cfg, "biscuit"))
		ready(t, nodes[:2]...)
		nodetest.Send(t, nodetest.Dial(t, nodes[0]), "q", "body")
		for _, n := range nodes {
			wantRefusal(t, n, "different secrets")
		}
	})
}

func TestACertificateDoesNotReplaceASecretThatIsSetToo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		files, _ := certstest.New(t).Issue("node")
		var nodes []*Node
		for i, c := range nodetest.Together(t, 3) {
			c.PeerTLSCert, c.PeerTLSKey, c.PeerTLSCA = files.Cert, files.Key, files.CA
			c.PeerSecret = []string{"secret", "secret", ""}[i]
			nodes = append(nodes, start(t, c))
		}
		wantRefusal(t, nodes[2], "has no secret")
	})
}

// Released versions ignore the cookie, like a node that has none.
func TestAClusterThatIgnoredItsCookiesSurvivesARollingUpgrade(t *testing.T) {
	simulate(t, func(t *testing.T) {
		configs := nodetest.Together(t, 2)
		nodes := []*Node{start(t, configs[0]), start(t, configs[1])}
		ready(t, nodes...)
		for i, cookie := range []string{"cookie", "biscuit"} {
			nodetest.Stop(t, nodes[i])
			path := filepath.Join(configs[i].Data, datadir.IdentityFile)
			identity, err := os.ReadFile(path)
			succeeds(t, err, os.WriteFile(path, bytes.ReplaceAll(identity, []byte("reads_cookie"), []byte("unknown")), 0o600))
			nodes[i] = start(t, withCookie(configs[i], cookie))
			ready(t, nodes...)
			nodetest.Send(t, nodetest.Dial(t, nodes[i]), "q", "body")
		}
	})
}

func onAllAddresses(c config.Config) config.Config {
	c.Peer = strings.Replace(c.Peer, "127.0.0.1", "0.0.0.0", 1)
	return c
}

func wantNoStart(t *testing.T, c config.Config, cause string) {
	t.Helper()
	n, err := Start(t.Context(), options(t, c))
	if err == nil {
		stop(t, n)
	}
	wantError(t, err, cause)
}

func TestANewNodeDoesNotOpenItsPeerPortToStrangers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		local := settings(t, 1)
		open := onAllAddresses(local)
		wantNoStart(t, open, "--peer-secret-file")
		stop(t, serving(t, local))
		wantNoStart(t, open, "--peer-secret-file")
		secret, chosen := open, open
		secret.PeerSecret = "secret"
		chosen.PeerSecretOptional = true
		stop(t, serving(t, secret))
		stop(t, serving(t, chosen))
		wantNoStart(t, open, "--peer-secret-file")
	})
}

func TestANodeOfAnOlderReleaseKeepsItsOpenPeerPortWhenItsDataIsSetAside(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		stop(t, serving(t, c))
		path := filepath.Join(c.Data, datadir.IdentityFile)
		identity, err := os.ReadFile(path)
		succeeds(t, err, os.WriteFile(path, bytes.ReplaceAll(identity, []byte("guards_peers"), []byte("unknown")), 0o600))
		c = onAllAddresses(c)
		stop(t, serving(t, c))
		o := options(t, c)
		dir, err := datadir.Open(o.FS, c.Data, o.program())
		succeed(t, err)
		succeeds(t, dir.SetAside(filepath.Join(datadir.LeftDir, "former"), clusterFiles), dir.Close())
		stop(t, serving(t, c))
		stop(t, serving(t, c))
	})
}

func TestANodeJoinsWithThePeerSecretInPlaceOfAPassword(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, joiner := settings(t, 1), settings(t, 2)
		first.DefaultUser, first.DefaultPass = "admin", "a password that the joiner lacks"
		first.PeerSecret, first.PeerSecretOptional = "secret", true
		joiner.Join, joiner.PeerSecret = "peer://"+first.Peer, "secret"
		member := serving(t, first)
		wantNoStart(t, joiner, "its peer secret is optional")
		stop(t, member)
		first.PeerSecretOptional = false
		member = serving(t, first)
		stranger := joiner
		stranger.PeerSecret = "guess"
		wantNoStart(t, stranger, "different secrets")
		if n := serving(t, joiner); n.ClusterID() != member.ClusterID() {
			t.Errorf("the node is in cluster %q, want %q", n.ClusterID(), member.ClusterID())
		}
	})
}

func TestOnlyALoginShowsWhichSecurityProblemsAClusterHas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := onAllAddresses(settings(t, 1))
		c.PeerSecret = "secret"
		n := serving(t, c)
		eventually(t, "a login shows the problem", func() bool {
			_, text := ask(t, n, "/api/problems")
			return strings.Contains(text, api.ProblemWeakSecret)
		})
		const series = `nodes="",problem="security",severity="warning"} 1`
		for path, want := range map[string]string{"/health/cluster": "(security)", "/metrics": series} {
			if _, text := ask(t, n, path); !strings.Contains(text, want) || strings.Contains(text, api.ProblemWeakSecret) {
				t.Errorf("%s lacks %s, or names the problem", path, want)
			}
		}
	})
}
