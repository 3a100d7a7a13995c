//go:build interop

package proton

import (
	"os"
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
)

// The versions that are tested with.
const (
	version         = "0.40.0"
	rabbitmqVersion = "1.0.1"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func client(t *testing.T) programs.Client {
	return programs.Python(t, "proton-"+version, "python-qpid-proton=="+version)
}

func TestEveryPartOfTheProtocolWithProton(t *testing.T) { client(t).Basics10(t) }

func TestNodeKilledUnderProtonsSession(t *testing.T) { client(t).SessionFailover10(t) }

// rabbitmq runs the programs of RabbitMQ's client, which is built on Proton.
func rabbitmq(t *testing.T) programs.Client {
	t.Helper()
	plain := programs.Python(t, "rabbitmq-amqp-"+rabbitmqVersion, "rabbitmq-amqp-python-client=="+rabbitmqVersion)
	return func(program string, args ...string) *exec.Cmd { return plain("rabbitmq-"+program, args...) }
}

func TestEveryPartOfTheProtocolWithRabbitMQsClient(t *testing.T) { rabbitmq(t).Basics10(t) }

func TestNodeKilledUnderRabbitMQsClient(t *testing.T) { rabbitmq(t).Failover10(t) }
