//go:build interop

package differential

import (
	"cmp"
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/loopback"
	"github.com/understudy-mq/understudy/interop/harness"
)

var record = flag.Bool("record", false, "write RabbitMQ's answers to testdata")

// startRabbitMQ starts RabbitMQ, unless INTEROP_AMQP_URL and INTEROP_ADMIN_URL name a running one.
func startRabbitMQ(t *testing.T, plugins ...string) (admin, amqp string) {
	if amqp = os.Getenv("INTEROP_AMQP_URL"); amqp != "" {
		return os.Getenv("INTEROP_ADMIN_URL"), amqp
	}
	return harness.StartRabbitMQ(t, append(plugins, bridgePlugins...)...)
}

// startRabbitMQWithAllProtocols is startRabbitMQ with STOMP. For a running RabbitMQ,
// INTEROP_STOMP_ADDRESS gives that listener's HOST:PORT.
func startRabbitMQWithAllProtocols(t *testing.T) target {
	stomp := cmp.Or(os.Getenv("INTEROP_STOMP_ADDRESS"), loopback.Addresses(t, 1)[0])
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "protocols.conf"), []byte("stomp.listeners.tcp.1 = "+stomp+"\n"), 0o644))
	t.Setenv("RABBITMQ_CONFIG_FILES", dir)
	admin, amqp := startRabbitMQ(t, "rabbitmq_stomp")
	u, err := url.Parse(amqp)
	check(t, err)
	return target{address: u.Host, admin: admin, stompAddress: stomp}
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
				s.record(t, rabbit)
				return
			}
			var reached reach
			eachSeed(*firstSeed, uint64(*runs), func(seed uint64) {
				ours := s.dialogue(t.Context(), node, seed)
				text := compare(ours, s.dialogue(t.Context(), rabbit, seed), &reached)
				for try := 1; text != "" && try < rabbitTries; try++ {
					reached.count("repeated on RabbitMQ")
					text = compare(ours, s.dialogue(t.Context(), rabbit, seed), &reach{})
				}
				if text != "" {
					t.Errorf("make interop CLIENT=differential RUNS=1 SEED=%d\n%s", seed, text)
				}
			})
			t.Logf("%d seeds reached: %s", *runs, &reached)
			played++
		})
	}
	if played == len(everySurface) && *runs >= seedsForAll {
		checkEveryRouteWasAsked(t)
	}
}

func (s surface) record(t *testing.T, rabbit target) {
	dialogues := make([]string, s.recorded)
	eachSeed(1, s.recorded, func(seed uint64) {
		for _, l := range s.dialogue(t.Context(), rabbit, seed) {
			dialogues[seed-1] += fmt.Sprintln(l)
		}
	})
	if err := os.WriteFile(s.file(), []byte(strings.Join(dialogues, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
