package node

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestANodeThatIsUnregisteredInTheSystemGroupServesNoClient(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	closed := dial(t, n).NotifyClose(make(chan *amqp.Error, 1))
	n.observer().Unregistered(groups.System, "no leader")
	wantReply(t, "close", error(<-closed), 320, "CONNECTION_FORCED - no leader")
	for _, password := range []string{"guest", "wrong"} { // the node may have missed a password change
		_, err := dialAs(n, "guest", password)
		wantReply(t, "open", err, 320, "CONNECTION_FORCED - no quorum: this node cannot reach a leader of the cluster")
	}
	_, err := dialAs(n, "new", "secret") // the node may have missed this user's creation
	wantReply(t, "open", err, 320, "CONNECTION_FORCED - no quorum: this node cannot reach a leader of the cluster")
	talk(t, n, []exchange{{"GET", "/api/whoami", "", 200, "guest"}}) // operators still need the API for diagnosis
	talkAs(t, n, "new:secret", []exchange{
		{"GET", "/api/whoami", "", 503,
			"cannot reach a leader of the cluster; the login does not match the users that this node knew last"},
	})
	n.observer().Registered(groups.System, 1)
	dial(t, n)
	talkAs(t, n, "new:secret", []exchange{{"GET", "/api/whoami", "", 401, "not_authorized"}})
}

// Only the first of three voters runs, so the cluster has no quorum and no users yet.
func TestANodeThatKnowsNoUsersYetSaysSo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addresses := nodetest.Addresses(t, 3)
		c := settings(t, 1)
		c.Peer = addresses[0]
		c.Cluster = "1=" + addresses[0] + ",2=" + addresses[1] + ",3=" + addresses[2]
		n := start(t, c)
		talk(t, n, []exchange{
			{"GET", "/api/whoami", "", 503, "users are not known yet: no quorum: this node cannot reach a leader of the cluster"},
		})
		talk(t, n, []exchange{{"GET", "/health/ready", "", 503, "no quorum: 1 of 3 nodes reachable; a new cluster needs all"}})
		n.observer().Registered(groups.System, 1)
		talk(t, n, []exchange{{"GET", "/api/whoami", "", 503, "users are not known yet: cluster is forming"}})
	})
}
