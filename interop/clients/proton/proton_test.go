//go:build interop

package proton

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// rabbitmqVersion is the version of RabbitMQ's client that is tested with.
const rabbitmqVersion = "1.0.1"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestEveryPartOfTheProtocolWithProton(t *testing.T) { programs.Proton(t).Basics10(t) }

func TestNodeKilledUnderProtonsSession(t *testing.T) { programs.Proton(t).SessionFailover10(t) }

// rabbitmq runs the programs of RabbitMQ's client, which is built on Proton.
func rabbitmq(t *testing.T) programs.Client {
	t.Helper()
	plain := programs.Python(t, "rabbitmq-amqp-"+rabbitmqVersion, "rabbitmq-amqp-python-client=="+rabbitmqVersion)
	return func(program string, args ...string) *exec.Cmd { return plain("rabbitmq-"+program, args...) }
}

func TestEveryPartOfTheProtocolWithRabbitMQsClient(t *testing.T) { rabbitmq(t).Basics10(t) }

func TestNodeKilledUnderRabbitMQsClient(t *testing.T) { rabbitmq(t).Failover10(t) }

func TestProtonPassesThroughACutSidecar(t *testing.T) { programs.Proton(t).ThroughCutSidecar10(t) }

func TestRabbitMQsClientPassesThroughACutSidecar(t *testing.T) { rabbitmq(t).ThroughCutSidecar10(t) }
