package node

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
		for i, c := range nodetest.Together(t, 3) {
			nodes = append(nodes, start(t, withCookie(c, []string{"cookie", "cookie", "biscuit"}[i])))
		}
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
		ready(t, nodes[:2]...)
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
