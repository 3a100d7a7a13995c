package node

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/spans"
)

// reloading starts a node from a settings file, and returns a function that changes the file.
func reloading(t *testing.T, c config.Config) (n *Node, write func(line string)) {
	path := filepath.Join(t.TempDir(), "settings.yaml")
	text, err := c.YAML(true)
	succeed(t, err)
	write = func(line string) {
		key, _, _ := strings.Cut(line, ":")
		succeed(t, os.WriteFile(path, regexp.MustCompile("(?m)^"+key+":.*").ReplaceAll(text, []byte(line)), 0o600))
	}
	write("")
	first, err := config.Load(&pflag.FlagSet{}, path, nil)
	succeed(t, err)
	o := options(t, c)
	o.Live = config.NewLive(first, &pflag.FlagSet{}, path, nil)
	return startWith(t, o), write
}

const reloadPath = "/api/cluster/settings/reload"

func TestEveryReloadableSettingTakesEffect(t *testing.T) {
	t.Parallel()
	collector, err := spans.Listen("127.0.0.1:0")
	succeed(t, err)
	defer collector.Close()
	c := settings(t, 1)
	c.OTLPEndpoint = collector.URL()
	n, write := reloading(t, c)
	ready(t, n)
	attaches := func(id string) bool {
		properties := amqp.Table{"x-session-id": id, "x-session-expiry": 600}
		conn, err := amqp.DialConfig("amqp://guest:guest@"+address(n, protocolAMQP), amqp.Config{Properties: properties})
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
			_, err = conn.Channel() // a named session is refused after the connection has opened
		}
		return err == nil
	}
	shows := func(path, text string) bool {
		_, body := nodetest.Ask(t, n, path)
		return strings.Contains(body, text)
	}
	quotas := func() (q entry.Quotas) {
		n.groups.View(1, func(m *core.View) { q = m.Quotas() })
		return q
	}
	rules := func() (r entry.QuorumRules) {
		n.groups.View(1, func(m *core.View) { r = m.QuorumRules() })
		return r
	}
	clients := func() (r entry.ClientRules) {
		n.groups.View(1, func(m *core.View) { r = m.ClientRules() })
		return r
	}
	mqtt := func() *endpoint.MQTTOptions {
		var o endpoint.Options
		n.adjustMQTT(&o)
		return o.MQTT
	}
	traced := func() bool {
		return n.tracer.Begin(core.Sampling{Share: 1}, &message.Record{}) != nil
	}
	effects := map[string]struct {
		value string
		holds func() bool
	}{
		"memory-high":           {"0.001", func() bool { return n.alarms.Own() == alarm.Memory }},
		"memory-high-bytes":     {"7", func() bool { return n.alarms.Metrics().MemoryLimitBytes == 7 }},
		"disk-free-min":         {"1000TB", func() bool { return n.alarms.Own() == alarm.Disk }},
		"backup-age-max":        {"1", func() bool { return shows("/api/status", api.ProblemBackupStale) }},
		"connections-max":       {"77", func() bool { return n.ClientsMax() == 77 }},
		"channel-max":           {"7", func() bool { return dial(t, n).Config.ChannelMax == 7 }},
		"frame-max":             {"8192", func() bool { return dial(t, n).Config.FrameSize == 8192 }},
		"heartbeat-seconds":     {"7", func() bool { return dial(t, n).Config.Heartbeat == 7*time.Second }},
		"session-expiry-max":    {"77", func() bool { return attaches("short") && shows("/api/sessions", ":77,") }},
		"sessions-per-user-max": {"1", func() bool { return !attaches("one") || !attaches("two") }},
		"trace":                 {"off", func() bool { return n.tracer.Sampling().Off }},
		"traces-per-second-max": {"1", func() bool { return slices.Contains([]bool{traced(), traced()}, false) }},

		"parked-sessions-per-user-max":     {"3", func() bool { return quotas().ParkedSessions == 3 }},
		"mqtt-wills-per-user-max":          {"4", func() bool { return quotas().Wills == 4 }},
		"mqtt-will-bytes-per-user-max":     {"5KiB", func() bool { return quotas().WillBytes == 5<<10 }},
		"mqtt-retained-per-user-max":       {"6", func() bool { return quotas().Retained == 6 }},
		"mqtt-retained-bytes-per-user-max": {"7KiB", func() bool { return quotas().RetainedBytes == 7<<10 }},

		"site-name":     {"london", func() bool { return shows("/api/status", `"site":"london"`) }},
		"history-hours": {"2", func() bool { return shows("/api/status", `"window_seconds":7200`) }},
		"history-bytes": {"7MiB", func() bool { return shows("/api/status", `"limit_bytes":7340032`) }},

		"quorum-delivery-limit":   {"-1", func() bool { return rules().Limit == -1 }},
		"quorum-nack-counts":      {"true", func() bool { return rules().NackCounts }},
		"quorum-timeout-releases": {"true", func() bool { return rules().TimeoutReleases }},
		"quorum-requeue-to-back":  {"true", func() bool { return rules().RequeueToBack }},

		"quorum-relaxed-checks":     {"true", func() bool { return clients().RelaxedChecks }},
		"default-consumer-prefetch": {"700", func() bool { return clients().Prefetch == 700 }},
		"mqtt-packet-bytes-max":     {"77", func() bool { return mqtt().PacketBytesMax == 77 }},
		"mqtt-session-expiry-max":   {"77", func() bool { return mqtt().SessionExpiryMax == 77*time.Second }},
		"mqtt-ignore-retain":        {"true", func() bool { return mqtt().IgnoreRetain }},
		"mqtt-queue-type":           {"quorum", func() bool { return mqtt().QueueType == "quorum" }},
		"stomp-nack-requeue": {"false", func() bool {
			var o endpoint.Options
			n.adjustSTOMP(&o)
			return !o.STOMP.NackRequeue
		}},

		"consumer-timeout-seconds": {"7", func() (ok bool) {
			n.groups.View(1, func(m *core.View) { ok = m.ConsumerTimeout().Millis == 7000 })
			return ok
		}},
		"max-message-bytes": {"3", func() bool {
			nodetest.Call(t, n, "POST", "/api/exchanges/%2F/amq.direct/publish",
				`{"properties":{},"routing_key":"","payload":"long","payload_encoding":"string"}`, 400)
			ch, err := dial(t, n).Channel()
			succeed(t, err)
			return ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("long")}) != nil || ch.Qos(1, 0, false) != nil
		}},
	}
	for _, s := range n.settings.Own().Settings {
		effect, ok := effects[s.Name]
		if ofProcess := s.Name == "log-level" || s.Name == "drain-seconds"; s.Reloadable != (ok || ofProcess) {
			t.Errorf("%s must be reloadable if and only if this test checks its effect", s.Name)
		} else if ok {
			write(s.Name + ": " + effect.value)
			nodetest.Call(t, n, "POST", reloadPath, "", 200)
			eventually(t, s.Name+" takes effect", effect.holds)
		}
	}
}

func TestAReloadChangesAllNodesOrNoneAndTheStatusShowsDifferences(t *testing.T) {
	simulate(t, func(t *testing.T) {
		both := nodetest.Together(t, 2)
		first, writeFirst := reloading(t, both[0])
		second, writeSecond := reloading(t, both[1])
		ready(t, first, second)
		step := func(body string, status int, says, differences string) {
			t.Helper()
			nodetest.Talk(t, first, []nodetest.Exchange{{Method: "POST", Path: reloadPath, Body: body, Status: status, Says: says}})
			time.Sleep(2 * time.Second)
			if got := fmt.Sprint(first.management.Health.Status(t.Context()).DifferentSettings); got != differences {
				t.Errorf("the differences are %s, want %s", got, differences)
			}
		}
		writeFirst("connections-max: 7")
		writeSecond("connections-max: -1")
		step(`{}`, 400, "understudy@2: --connections-max", "[]")
		step(`{"nodes":[1,9]}`, 400, "node 9 is not a member", "[]")
		step(`{"nodes":[1],"dry_run":true}`, 200, `"to":"7"`, "[]")
		step(`{"nodes":[1]}`, 200, `"to":"7"`, "[{connections-max map[understudy@1:7 understudy@2:0]}]")
		writeSecond("connections-max: 7")
		nodetest.Call(t, second, "PUT", "/api/node/alarm-limits", `{"disk_free_min":{"bytes":1}}`, 204)
		step(`{}`, 200, `"to":"7"`, "[{disk-free-min map[understudy@1:0 understudy@2:1]}]")

		stop(t, second)
		time.Sleep(30 * time.Second)
		writeFirst("connections-max: 8")
		step(`{}`, 503, "nothing has changed", "[]")
		step(`{"local":true}`, 200, `"from":"7","to":"8"`, "[]")
	})
}
