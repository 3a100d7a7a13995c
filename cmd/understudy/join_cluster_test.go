package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// serveWithCookie starts a single node with RabbitMQ's configuration, and returns it with its name.
func serveWithCookie(t *testing.T) (*server, string) {
	peer := loopback.Addresses(t, 1)[0]
	conf := filepath.Join(t.TempDir(), "rabbitmq.conf")
	succeeds(t, os.WriteFile(conf, nil, 0o600))
	return serveNode(t, "--config", conf, "--peer", peer, "--peer-secret", "a cookie of the test"), "rabbit@" + peer
}

func TestRabbitmqctlJoinsResetsAndForgetsNodes(t *testing.T) {
	t.Parallel()
	seed, seedName := serveWithCookie(t)
	second, secondName := serveWithCookie(t)
	third, thirdName := serveWithCookie(t)
	says := func(s *server, code int, want string, args ...string) {
		t.Helper()
		if out := ctlOn(t, s, code, args...); !strings.Contains(out, want) {
			t.Errorf("%v does not say %q:\n%s", args, want, out)
		}
	}
	declare(t, seed.amqp, "q")
	says(second, 64, "stop_app", "reset")
	ctlOn(t, second, 0, "stop_app")
	ctlOn(t, second, 0, "force_reset")
	says(second, 70, "itself", "join_cluster", secondName)
	ctlOn(t, second, 0, "join_cluster", "--ram", seedName)
	ctlOn(t, second, 0, "start_app")
	says(second, 0, "q", "list_queues", "name")
	ctlOn(t, third, 0, "-n", "rabbit", "join_cluster", secondName) // without stop_app
	says(seed, 0, thirdName, "cluster_status")

	ctlOn(t, third, 0, "stop_app")
	says(third, 0, "stays a member", "reset")
	says(third, 0, "already a member", "join_cluster", seedName)
	says(seed, 69, "is running", "forget_cluster_node", secondName)
	says(seed, 69, "not a member", "forget_cluster_node", "rabbit@elsewhere")
	nodetest.Eventually(t, "the stopped node is removed", func() bool {
		_, code := ctlWith(t, map[string]string{"UNDERSTUDY_DATA": seed.data}, "forget_cluster_node", thirdName)
		return code == 0
	})
	ctlOn(t, third, 0, "reset")
	ctlOn(t, third, 0, "start_app")
	if out := ctlOn(t, third, 0, "-s", "list_queues", "name"); out != "" {
		t.Errorf("the node that was reset has the queues %q", out)
	}
}
