//go:build interop

package java

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func client(t *testing.T) programs.Client { return programs.Java(t) }

func TestTutorialsWithTheJavaClient(t *testing.T) { client(t).Tutorials(t, programs.Broker(t)) }

func TestEveryPartOfTheProtocolWithTheJavaClient(t *testing.T) {
	client(t).Basics(t, programs.Broker(t))
}

func TestNodeKilledUnderTheJavaClientsAutomaticRecovery(t *testing.T) { client(t).Failover(t) }

// spring returns a client that runs the Spring AMQP versions of the test programs.
func spring(t *testing.T) programs.Client {
	t.Helper()
	plain := client(t)
	return func(program string, args ...string) *exec.Cmd { return plain("spring-"+program, args...) }
}

func TestNodeKilledUnderSpringsListenerContainer(t *testing.T) { spring(t).Failover(t) }

// Spring's default connection name changes at each reconnect, so only a fixed name gets a session.
func TestSpringsListenerRecoversUnderASessionPolicy(t *testing.T) {
	const policy = `{"pattern":"","apply-to":"connections","definition":{"session":"connection-name","session-expiry":120}}`
	application := spring(t)
	for name, args := range map[string][]string{"default name": nil, "fixed name": {"billing-1"}} {
		t.Run(name, func(t *testing.T) {
			cluster := harness.Start(t, harness.Options{Nodes: 3})
			if err := cluster.Node(1).Put(t.Context(), "/api/policies/%2F/sessions", policy); err != nil {
				t.Fatal(err)
			}
			p := application.Start(t, programs.Addresses(t, cluster), "session", args...)
			p.Tell("before")
			p.Says("before")
			programs.KillAttached(t, cluster)
			p.Tell("after")
			p.Says("after")
			var sessions []any
			if err := cluster.Running()[0].Get(t.Context(), "/api/sessions", &sessions); err != nil || len(sessions) != len(args) {
				t.Errorf("the named sessions are %v (%v), want %d", sessions, err, len(args))
			}
		})
	}
}

// TestFeaturesOfSpringOnOneNode: an application with @RabbitListener over both kinds of
// container, declarations by RabbitAdmin, correlated confirms with returns and refusals, retries
// and dead letters, acks by hand from a quorum queue, replies, batches, transactions, a container
// that is stopped and started, and one whose queue is deleted.
func TestFeaturesOfSpringOnOneNode(t *testing.T) {
	spring(t).Prints(t, programs.Broker(t), "basics",
		"declared: spring.q spring.dead",
		"confirmed: 20, received by 2",
		"returned: 312 NO_ROUTE zzz",
		"full: true, then false",
		"missing exchange: false",
		"dead: after 3 calls, rejected from spring.q",
		"by hand: task, task again",
		"fanout: all, all",
		"direct reply: PING",
		"reply over a queue: PONG",
		"batch: 1 2 3",
		"transactions: 0 rolled back, then one two",
		"restarted: 0 consumers, then waits",
		"redeclared: found",
		"closed",
	)
}

func TestSessionOutlivesTwoNodesUnderTheJavaClientsAutomaticRecovery(t *testing.T) {
	client(t).Session(t)
}

func TestSessionOutlivesThePrimaryUnderTheJavaClientsAutomaticRecovery(t *testing.T) {
	client(t).TakeOver(t)
}

func TestTheJavaClientOfTwoYearsAgo(t *testing.T) {
	programs.JavaWith(t, "programs/older.xml").Older(t)
}
