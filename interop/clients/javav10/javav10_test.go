//go:build interop

package javav10

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// client returns a runner for one library's test programs, whose class names begin with the
// library's name.
func client(t *testing.T, library string) programs.Client {
	t.Helper()
	plain := programs.Java(t)
	return func(program string, args ...string) *exec.Cmd { return plain(library+"-"+program, args...) }
}

func TestEveryPartOfTheProtocolWithRabbitMQsClient(t *testing.T) { client(t, "rabbitmq").Basics10(t) }

func TestNodeKilledUnderRabbitMQsClient(t *testing.T) { client(t, "rabbitmq").Failover10(t) }

func TestRabbitMQsClientPassesThroughACutSidecar(t *testing.T) {
	client(t, "rabbitmq").ThroughCutSidecar10(t)
}

// notInJMS has the message properties that JMS cannot express or sets itself.
var notInJMS = []string{"ttl", "id", "user", "type", "encoding", "created", "t", "x"}

func TestEveryPartOfTheProtocolWithQpidJMS(t *testing.T) { client(t, "jms").Basics10(t, notInJMS...) }

func TestQpidJMSPassesThroughACutSidecar(t *testing.T) {
	client(t, "jms").ThroughCutSidecar10(t, notInJMS...)
}

func TestSelectorsOfQpidJMSHaveEffect(t *testing.T) {
	selectors(t, client(t, "jms"), harness.Start(t, harness.Options{}).Node(1))
}

func TestQpidJMSBrowsesAndHasNoLocalTemporaryTopicsAndUniqueClientIDs(t *testing.T) {
	rules(t, client(t, "jms"), harness.Start(t, harness.Options{}).Node(1))
}

func TestQpidJMSConsumersShareMessageGroups(t *testing.T) {
	groups(t, client(t, "jms"), harness.Start(t, harness.Options{}).Node(1))
}

func TestSelectorsRulesAndGroupsOfQpidJMSPassThroughACutSidecar(t *testing.T) {
	jms := client(t, "jms")
	sidecar := harness.BehindCutSidecar(t, harness.Start(t, harness.Options{}).Node(1))
	selectors(t, jms, sidecar)
	rules(t, jms, sidecar)
	groups(t, jms, sidecar)
}

func selectors(t *testing.T, jms programs.Client, n *harness.Node) {
	jms.Prints(t, n.URL(), "selectors",
		"cheap: book for 8, book for 9", "red: book for 8, book for 11", "more: null, null", "a queue refuses one: true")
}

func rules(t *testing.T, jms programs.Client, n *harness.Node) {
	jms.Prints(t, n.URL(), "rules",
		"browsed: 1500, 1500", "selected: [7, 1498, 1499]", "left: 1500", "noLocal: [other], durable [other]",
		"temporary topic: [a, b], [a, b]", "it ends with its connection", "duplicate id: refused", "after close: accepted")
}

func groups(t *testing.T, jms programs.Client, n *harness.Node) {
	if err := n.Put(t.Context(), "/api/queues/%2F/grouped", `{"arguments":{"x-message-group-key":"group-id"}}`); err != nil {
		t.Fatal(err)
	}
	jms.Prints(t, n.URL(), "groups", "a1 of a", "b1 of b", "blocked: null", "a2 of a")
}

func TestNodeKilledUnderQpidJMSsSession(t *testing.T) { client(t, "jms").SessionFailover10(t) }

func TestQpidJMSReconnectsToThePromotedStandby(t *testing.T) { client(t, "jms").TakeOver10(t) }

func TestEveryPartOfTheProtocolWithProtonJ2(t *testing.T) { client(t, "proton").Basics10(t) }

func TestNodeKilledUnderProtonJ2sSession(t *testing.T) { client(t, "proton").SessionFailover10(t) }

func TestProtonJ2PassesThroughACutSidecar(t *testing.T) { client(t, "proton").ThroughCutSidecar10(t) }
