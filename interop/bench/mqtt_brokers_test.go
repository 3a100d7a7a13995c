package bench

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// mqttWindow replaces each broker's limit of messages in flight, so that the clients' limits apply.
const mqttWindow = 1000

// mqttBroker is a running broker with MQTT listeners.
type mqttBroker struct {
	other
	name       string
	durability string   // the state of a message at its PUBACK
	addresses  []string // in the order of pids
	stop       func()
}

// startUnderstudyMQTT starts a cluster. Its leader comes first in both results, unless -at-follower
// is set.
func startUnderstudyMQTT(t *testing.T, size int) (b mqttBroker, members []*harness.Node) {
	c := harness.Start(t, harness.Options{
		Nodes:     size,
		Direct:    true,
		FrontEnds: true,
		Args:      []string{fmt.Sprint("--mqtt-prefetch=", mqttWindow)},
	})
	first, _, err := c.WaitLeader(1, harness.Timeout)
	must(t, err)
	if *atFollower {
		first++
	}
	b = mqttBroker{name: "Understudy, 1 node", durability: "synced to disk", stop: c.KillAll}
	if size > 1 {
		b.name = fmt.Sprintf("Understudy, %d nodes", size)
		b.durability = "synced to disk on a majority"
	}
	for i := range size {
		n := c.Node((first-1+i)%size + 1)
		members = append(members, n)
		b.addresses = append(b.addresses, n.MQTT)
		b.pids = append(b.pids, n.Pid())
		awaitMQTT(t, n.MQTT)
	}
	return b, members
}

// startRabbitMQTT starts one node with classic queues, or several nodes with quorum queues.
func startRabbitMQTT(t *testing.T, size int) mqttBroker {
	b := mqttBroker{name: "RabbitMQ, 1 node, classic", durability: "written to a file, or consumed"}
	queueType := "classic"
	if size > 1 {
		b = mqttBroker{name: fmt.Sprintf("RabbitMQ, %d nodes, quorum", size), durability: "synced to disk on a majority"}
		queueType = "quorum"
	}
	b.addresses = loopback.Addresses(t, size)
	var configs []string
	for _, address := range b.addresses {
		const config = "mqtt.listeners.tcp.1 = %s\nmqtt.durable_queue_type = %s\nmqtt.prefetch = %d\n"
		configs = append(configs, fmt.Sprintf(config, address, queueType, mqttWindow))
	}
	rabbits := harness.StartConfiguredRabbitMQs(t, configs, "rabbitmq_mqtt")
	for i, r := range rabbits {
		b.pids = append(b.pids, r.Pid())
		awaitMQTT(t, b.addresses[i])
	}
	b.stop = func() {
		for _, r := range rabbits {
			r.Kill9()
		}
	}
	api := harness.Node{Admin: strings.TrimPrefix(rabbits[0].Admin, "http://")}
	harness.Eventually(t, func(ctx context.Context) error {
		var queue struct {
			Type    string
			Members []string
		}
		err := api.Get(ctx, "/api/queues/%2F/mqtt-subscription-probeqos1", &queue)
		if err == nil && (queue.Type != queueType || max(len(queue.Members), 1) != size) {
			err = fmt.Errorf("%s has the wrong kind of queue: %+v", b.name, queue)
		}
		return err
	})
	return b
}

// startMosquitto starts Debian's Mosquitto with persistence, as its package configures it.
func startMosquitto(t *testing.T) mqttBroker {
	const config = `listener %s %s
user %s
allow_anonymous true
persistence true
persistence_location %s/
max_inflight_messages %d
max_queued_messages 0
set_tcp_nodelay true
log_type error
`
	address := loopback.Addresses(t, 1)[0]
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	account, err := user.Current()
	must(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "mosquitto.conf")
	must(t, os.WriteFile(file, fmt.Appendf(nil, config, port, host, account.Username, dir, mqttWindow), 0o600))
	cmd := exec.Command("sh", "-c", `ulimit -n "$(ulimit -Hn)"; exec /usr/sbin/mosquitto -c "$0"`, file)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	b := mqttBroker{name: "Mosquitto", durability: "in memory, saved every 30 minutes", addresses: []string{address}}
	b.pids = []int{cmd.Process.Pid}
	b.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(b.stop)
	awaitMQTT(t, address)
	return b
}

// awaitMQTT waits until a node accepts a subscription of the client "probe".
func awaitMQTT(t *testing.T, address string) {
	harness.Eventually(t, func(context.Context) error {
		_, err := mqttSession{id: "probe", receiveMaximum: 1}.open(t, address, "probe")
		return err
	})
}

// startOtherMQTT starts Mosquitto, and a RabbitMQ of each size. A smoke test gets neither.
func startOtherMQTT(t *testing.T, rabbitSizes ...int) (brokers []mqttBroker) {
	if !*measuring {
		return nil
	}
	if *withRabbit {
		for _, size := range rabbitSizes {
			brokers = append(brokers, startRabbitMQTT(t, size))
		}
	}
	return append(brokers, startMosquitto(t))
}

// address spreads clients over the nodes.
func (b mqttBroker) address(client int) string { return b.addresses[client%len(b.addresses)] }
