//go:build interop

package differential

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var record = flag.Bool("record", false, "write RabbitMQ's answers to testdata")

// startRabbitMQ starts RabbitMQ, unless INTEROP_AMQP_URL and INTEROP_ADMIN_URL name a running one.
func startRabbitMQ(t *testing.T, plugins ...string) (admin, amqp string) {
	if amqp = os.Getenv("INTEROP_AMQP_URL"); amqp != "" {
		return os.Getenv("INTEROP_ADMIN_URL"), amqp
	}
	return harness.StartRabbitMQ(t, append(plugins, bridgePlugins...)...)
}

// startRabbitMQWithAllProtocols is startRabbitMQ with STOMP and MQTT. For a running RabbitMQ,
// INTEROP_STOMP_ADDRESS and INTEROP_MQTT_ADDRESS give these listeners as HOST:PORT.
func startRabbitMQWithAllProtocols(t *testing.T) target {
	free := loopback.Addresses(t, 2)
	stomp := cmp.Or(os.Getenv("INTEROP_STOMP_ADDRESS"), free[0])
	mqtt := cmp.Or(os.Getenv("INTEROP_MQTT_ADDRESS"), free[1])
	dir := t.TempDir()
	settings := fmt.Appendf(nil, "stomp.listeners.tcp.1 = %s\nmqtt.listeners.tcp.1 = %s\n", stomp, mqtt)
	check(t, os.WriteFile(filepath.Join(dir, "protocols.conf"), settings, 0o644))
	t.Setenv("RABBITMQ_CONFIG_FILES", dir)
	admin, amqp := startRabbitMQ(t, "rabbitmq_stomp", "rabbitmq_mqtt", "rabbitmq_consistent_hash_exchange", "rabbitmq_sharding")
	u, err := url.Parse(amqp)
	check(t, err)
	return target{address: u.Host, admin: admin, stompAddress: stomp, mqttAddress: mqtt, requeueTime: 50 * time.Millisecond}
}

// rabbitTries is how often a conversation is tried with RabbitMQ while the brokers' answers differ,
// because RabbitMQ applies some changes after its reply. Understudy gets one try.
const rabbitTries = 4

func TestDialoguesMatchRabbitMQ(t *testing.T) {
	node, rabbit := startNode(t), prepare(t, startRabbitMQWithAllProtocols(t))
	played := 0
	for _, s := range everySurface {
		t.Run(s.name, func(t *testing.T) {
			if *record {
				s.record(t, rabbit, func(f func(uint64)) { eachSeed(1, s.recorded, f) })
				return
			}
			var reached reach
			node := s.node(t, node)
			eachSeed(*firstSeed, uint64(*runs), func(seed uint64) {
				if text := s.difference(t, node, rabbit, seed, &reached); text != "" {
					t.Errorf("make interop CLIENT=differential RUNS=1 SEED=%d\n%s", seed, text)
				}
			})
			t.Logf("%d seeds reached: %s", *runs, &reached)
			played++
		})
	}
	t.Run("mqtt-port", func(t *testing.T) {
		s := surface{play: playMQTTPortMapping}
		if text := compare(s.dialogue(t.Context(), node, 1), s.dialogue(t.Context(), rabbit, 1), &reach{}); text != "" {
			t.Error(text)
		}
	})
	if played == len(everySurface) && *runs >= seedsForAll {
		checkEveryRouteWasAsked(t)
	}
}

// difference plays a seed with both brokers, and returns the first undocumented difference, or "".
func (s surface) difference(t *testing.T, node, rabbit target, seed uint64, reached *reach) string {
	ours := s.dialogue(t.Context(), node, seed)
	text := compare(ours, s.dialogue(t.Context(), rabbit, seed), reached)
	for try := 1; text != "" && try < rabbitTries; try++ {
		reached.count("repeated on RabbitMQ")
		text = compare(ours, s.dialogue(t.Context(), rabbit, seed), &reach{})
	}
	return text
}

// record stores RabbitMQ's answers for the seeds that each visits.
func (s surface) record(t *testing.T, rabbit target, each func(func(seed uint64))) {
	dialogues := make([]string, s.recorded)
	each(func(seed uint64) {
		for _, l := range s.dialogue(t.Context(), rabbit, seed) {
			dialogues[seed-1] += fmt.Sprintln(l)
		}
	})
	if err := os.WriteFile(s.file(), []byte(strings.Join(dialogues, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// playMQTTPortMapping maps the MQTT port to a vhost that only guest may use. That affects every
// MQTT client, so no other dialogue may run meanwhile.
func playMQTTPortMapping(d *dialogue) {
	_, port, _ := net.SplitHostPort(d.mqttAddress)
	d.create("vhosts/v"+d.mark, map[string]any{})
	d.create("global-parameters/mqtt_port_to_vhost_mapping", map[string]any{"value": map[string]any{port: "v" + d.mark}})
	for _, user := range []string{"guest", limited, "/:" + limited} {
		d.note("CONNECT", user, connackCode(d.sendConnect(d.mqttLogin(user, user))))
	}
}
