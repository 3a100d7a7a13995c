package management_test

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/replication/transport"
)

const probeSecret = "the cookie of the test"

// withProbes gives a single node a cookie, so that its peer port answers "rabbitmqctl -n".
func withProbes(c config.Config) config.Config {
	c.PeerSecret = probeSecret
	c.RabbitMQ.Translated = &rabbitkeys.Result{Formation: &discovery.Plan{Name: "rabbit@" + c.Peer, Address: c.Peer, Size: 1}}
	return c
}

// newProbe returns a function that reads a path through the peer port. The status is 0 if the node does
// not answer. The secret may be empty.
func newProbe(t *testing.T, n *node.Node, secret string) func(path string) (status int, body string) {
	prober := discovery.Prober{Address: address(n, management.ProtocolClustering)}
	if secret != "" {
		prober.Transport = transport.Options{Guard: must(peersecret.New(peersecret.Options{Secrets: []string{secret}}))(t)}
	}
	return func(path string) (int, string) {
		response, err := prober.RoundTrip(must(http.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))(t))
		if err != nil {
			return 0, err.Error()
		}
		defer response.Body.Close()
		return response.StatusCode, string(must(io.ReadAll(response.Body))(t))
	}
}

// overProbe filters the vhosts by the operation's name. The node needs withProbes.
func overProbe(t *testing.T, n *node.Node) entrance {
	return func(o operation) string {
		status, body := newProbe(t, n, probeSecret)("/api/vhosts?page=1&use_regex=true&name=" + url.QueryEscape(o.name))
		if status == 0 {
			t.Fatal(body)
		}
		return verdictOfStatus(status)
	}
}

func checkProbeLimits(t *testing.T, probe entrance) {
	t.Helper()
	for pattern, want := range map[string]string{"^tenant": accepted, strings.Repeat("(?:.?){1000}", 80): refused} {
		if got := probe(operation{verb: "filter", name: pattern}); got != want {
			t.Errorf("%.30q: a probe is %s, want %s", pattern, got, want)
		}
	}
}

func TestAProbeReadsOnlyTheChecksAndTheDescriptionOfTheCluster(t *testing.T) {
	t.Parallel()
	n := start(t, withProbes(settings(t, 1)))
	ready(t, n)
	paths := []string{"/api/health/checks/../../users", "/api/health/checks/%2E%2E/%2E%2E/users"}
	for line := range strings.Lines(string(must(os.ReadFile("../../testing/tidy/testdata/routes.txt"))(t))) {
		if route, reads := strings.CutSuffix(line, " GET\n"); reads && !strings.HasPrefix(route, "/api/health/checks/") {
			paths = append(paths, strings.ReplaceAll(route, "{}", "%2F"))
		}
	}
	probe := newProbe(t, n, probeSecret)
	answered := slices.DeleteFunc(paths, func(path string) bool {
		_, body := probe(path)
		return strings.Contains(body, "answers only checks")
	})
	want := []string{"/api/cluster", "/api/feature-flags", "/api/nodes", "/api/overview", "/api/version", "/api/vhosts", "/health/live"}
	if !slices.Equal(answered, want) {
		t.Errorf("the peer port answers %q, want %q", answered, want)
	}
}

func TestAProbeNeedsThePeerSecretAndAPortThatRequiresIt(t *testing.T) {
	t.Parallel()
	for _, optional := range []bool{false, true} {
		c := withProbes(settings(t, 1))
		c.PeerSecretOptional = optional
		n := start(t, c)
		ready(t, n)
		for _, secret := range []string{probeSecret, "", "another cookie"} {
			status, body := newProbe(t, n, secret)("/api/health/checks/virtual-hosts")
			if want := secret == probeSecret && !optional; (status != 0) != want {
				t.Errorf("secret %q, optional: %v: %d %s", secret, optional, status, body)
			}
		}
	}
}
