package goamqp

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// rabbitmq builds the programs with RabbitMQ's client, which is built on go-amqp.
func rabbitmq(t *testing.T) programs.Client {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "rabbitmq")
	if err := programs.Run(".", "go", "build", "-o", binary, "./programs/rabbitmq"); err != nil {
		t.Fatal(err)
	}
	return func(program string, args ...string) *exec.Cmd {
		return exec.Command(binary, append([]string{program}, args...)...)
	}
}

// The step "failed" is left out, because the client cannot mark a delivery as failed and retryable.
func TestEveryPartOfTheProtocolWithRabbitMQsClient(t *testing.T) { rabbitmq(t).Basics10(t, "failed") }

func TestNodeKilledUnderRabbitMQsClientsSession(t *testing.T) { rabbitmq(t).SessionFailover10(t) }

func TestRabbitMQsClientPassesThroughACutSidecar(t *testing.T) {
	rabbitmq(t).ThroughCutSidecar10(t, "failed")
}
