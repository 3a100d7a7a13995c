//go:build interop

package stacks

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// stack is a library or framework. Its id names its vhost and its program.
type stack struct {
	id, name string
	install  func(testing.TB) programs.Client
}

// perMessage ends the id of a stack's variant whose publisher connects for each message. Both have one program.
const perMessage = "-per-message"

var stacks = []stack{
	{"spring", "Spring Boot", programs.Java},
	{"java", "Java", programs.Java},
	{"celery", "Celery", celery},
	{"pika", "pika", programs.Pika},
	{"aiopika", "aio-pika", aioPika},
	{"amqplib", "amqplib", node},
	{"manager", "amqp-connection-manager", node},
	{"nest", "NestJS", node},
	{"go", "amqp091-go", goProgram("goapp")},
	{"php", "php-amqplib", php},
	{"php" + perMessage, "php-amqplib, per message", php},
	{"celery" + perMessage, "Celery, per message", celery},
	{"aiopika" + perMessage, "aio-pika, per message", aioPika},
	{"goamqp", "go-amqp", goProgram("goamqpapp")},
	{"jms", "Qpid JMS", programs.Java},
	{"proton", "Qpid Proton", programs.Proton},
	{"rhea", "rhea", programs.Rhea},
	{"rabbitmq-go", "RabbitMQ's AMQP 1.0 client for Go", goProgram("rabbitmqapp")},
	{"rabbitmq-java", "RabbitMQ's AMQP 1.0 client for Java", programs.Java},
}

func php(testing.TB) programs.Client {
	return func(program string, args ...string) *exec.Cmd {
		return exec.Command("php", append([]string{filepath.Join("programs", program+".php")}, args...)...)
	}
}

func celery(t testing.TB) programs.Client {
	const version = "5.7.0"
	return programs.Python(t, "celery-"+version+"-"+version, "celery=="+version, "kombu=="+version)
}

func aioPika(t testing.TB) programs.Client {
	const version = "10.2.1"
	return programs.Python(t, "aio-pika-"+version, "aio-pika=="+version)
}

func node(t testing.TB) programs.Client {
	const nest, amqplib, manager = "11.2.12", "2.3.1", "5.0.0"
	return programs.Node(t, "nestjs-"+nest+"-"+amqplib+"-"+manager, "amqplib@"+amqplib, "amqp-connection-manager@"+manager,
		"@nestjs/common@"+nest, "@nestjs/core@"+nest, "@nestjs/microservices@"+nest)
}

func goProgram(name string) func(testing.TB) programs.Client {
	return func(t testing.TB) programs.Client {
		binary := filepath.Join(t.TempDir(), name)
		must(t, programs.Run(".", "go", "build", "-o", binary, "./programs/"+name))
		return func(_ string, args ...string) *exec.Cmd { return exec.Command(binary, args...) }
	}
}
