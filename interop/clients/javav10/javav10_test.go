//go:build interop

package javav10

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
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

// The test leaves out the message properties that JMS cannot express or sets itself.
func TestEveryPartOfTheProtocolWithQpidJMS(t *testing.T) {
	client(t, "jms").Basics10(t, "ttl", "id", "user", "type", "encoding", "created", "t", "x")
}

func TestSelectorsOfQpidJMSHaveEffect(t *testing.T) {
	client(t, "jms").Prints(t, harness.Start(t, harness.Options{}).Node(1).URL(), "selectors",
		"cheap: book for 8, book for 9", "red: book for 8, book for 11", "more: null, null", "a queue refuses one: true")
}

func TestQpidJMSBrowsesAndHasNoLocalTemporaryTopicsAndUniqueClientIDs(t *testing.T) {
	client(t, "jms").Prints(t, harness.Start(t, harness.Options{}).Node(1).URL(), "rules",
		"browsed: 1500, 1500", "selected: [7, 1498, 1499]", "left: 1500", "noLocal: [other], durable [other]",
		"temporary topic: [a, b], [a, b]", "it ends with its connection", "duplicate id: refused", "after close: accepted")
}

func TestQpidJMSConsumersShareMessageGroups(t *testing.T) {
	n := harness.Start(t, harness.Options{}).Node(1)
	if err := n.Put(t.Context(), "/api/queues/%2F/grouped", `{"arguments":{"x-message-group-key":"group-id"}}`); err != nil {
		t.Fatal(err)
	}
	client(t, "jms").Prints(t, n.URL(), "groups", "a1 of a", "b1 of b", "blocked: null", "a2 of a")
}

func TestNodeKilledUnderQpidJMSsSession(t *testing.T) { client(t, "jms").SessionFailover10(t) }

func TestQpidJMSReconnectsToThePromotedStandby(t *testing.T) { client(t, "jms").TakeOver10(t) }

func TestEveryPartOfTheProtocolWithProtonJ2(t *testing.T) { client(t, "proton").Basics10(t) }

func TestNodeKilledUnderProtonJ2sSession(t *testing.T) { client(t, "proton").SessionFailover10(t) }
