//go:build interop

package java

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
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
