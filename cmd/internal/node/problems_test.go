package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
)

// provocations each cause one health problem, and return the node that should report it.
var provocations = map[string]func(t *testing.T) *Node{
	api.ProblemGroupStopped: func(t *testing.T) *Node {
		o := options(t, settings(t, 1))
		o.Fatal = func(error) {}
		n := startWith(t, o)
		ready(t, n)
		succeed(t, local(n, 2).Raft().Control(entry.Append(nil, &entry.LevelRaise{Level: entry.Level + 1})))
		return n
	},
	api.ProblemStreamLost: func(t *testing.T) *Node {
		c := settings(t, 1)
		n := serving(t, c)
		fillStream(t, dial(t, n), "s", 0, 5)
		stop(t, n)
		succeed(t, os.RemoveAll(filepath.Join(c.Data, datadir.StreamsDir)))
		return serving(t, c)
	},
	api.ProblemAlone:        aloneOfThree,
	api.ProblemRabbitMQ:     restartedWithABlocker,
	api.ProblemWorkLimit:    ringOfDeadLetters,
	api.ProblemLimitReached: cappedSession,
	api.ProblemSharedID:     sharedClientID,
	api.ProblemSecondCluster: func(t *testing.T) *Node {
		c, joiner := settings(t, 1), settings(t, 2)
		first := serving(t, c)
		joiner.Join = "http://" + address(first, protocolHTTP)
		second := serving(t, joiner)
		stop(t, second)
		stop(t, first)
		c.Data = t.TempDir()
		first = serving(t, c)
		send(t, dial(t, first), "q", "in the second cluster")
		start(t, joiner)
		return first
	},
	api.ProblemLettersWait: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		administer(t, n, "PUT", "/api/queues/%2F/q", `{"arguments":{"x-queue-type":"quorum","x-message-ttl":1,"x-overflow":"reject-publish",
			"x-dead-letter-exchange":"missing","x-dead-letter-strategy":"at-least-once"}}`)
		administer(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"q","payload":"lost","payload_encoding":"string"}`)
		return n
	},
	api.ProblemVhostFull: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		send(t, dial(t, n), "q", "more than the limit")
		administer(t, n, "PUT", "/api/vhost-limits/%2F/max-bytes", `{"value":10}`)
		return n
	},
	api.ProblemOvertaken: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		administer(t, n, "PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
		administer(t, n, "PUT", "/api/queues/%2F/q/positions/away", `{"offset":0}`)
		administer(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"q","payload":"missed","payload_encoding":"string"}`)
		administer(t, n, "POST", "/api/queues/%2F/q/truncate", `{"before_offset":1}`)
		return n
	},
	api.ProblemQueuePaused: func(t *testing.T) *Node {
		c := settings(t, 1)
		n := serving(t, c)
		administer(t, n, "PUT", "/api/queues/%2F/q", `{"durable":true}`)
		succeed(t, n.management.PauseQueue(t.Context(), "guest", "/", "q", true))
		stop(t, n)
		return serving(t, c)
	},
	api.ProblemRedelivery: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		administer(t, n, "PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
		administer(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"q","payload":"poison","payload_encoding":"string"}`)
		ch := channelOf(t, dial(t, n))
		for range 100 {
			m, _, err := ch.Get("q", false)
			succeed(t, err)
			succeed(t, m.Nack(false, true))
		}
		return n
	},
	api.ProblemIgnored: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		administer(t, n, "PUT", "/api/vhosts/jobs", `{"fragments":2}`)
		administer(t, n, "PUT", "/api/queues/jobs/q", `{"durable":true,"arguments":{"x-message-deduplication":true}}`)
		return n
	},
	api.ProblemLinkHalted: func(t *testing.T) *Node {
		source, standby := followed(t, 3600)
		stop(t, source)
		another := source.cfg
		another.Data = t.TempDir()
		serving(t, another)
		return standby
	},
	api.ProblemHold: func(t *testing.T) *Node {
		source, standby := followed(t, 2)
		stop(t, standby)
		return source
	},
	api.ProblemSplitBrain: func(t *testing.T) *Node {
		source, standby := followed(t, 3600)
		stop(t, source)
		administer(t, standby, "POST", "/api/link/promote?force=true", "")
		return standby
	},
	api.ProblemBridge: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		administer(t, n, "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://`+nodetest.Addresses(t, 1)[0]+`","dest-queue":"q"}}`)
		return n
	},
	api.ProblemVersions: func(t *testing.T) *Node {
		first := serving(t, settings(t, 1))
		o := options(t, settings(t, 2))
		o.Version, o.Config.Join = "9.0.0", "http://"+address(first, protocolHTTP)
		ready(t, startWith(t, o))
		return first
	},
	api.ProblemClockSkew: func(t *testing.T) *Node {
		first := serving(t, settings(t, 1))
		o := options(t, settings(t, 2))
		o.Wall, o.Config.Join = tomorrow, "http://"+address(first, protocolHTTP)
		ready(t, startWith(t, o))
		return first
	},
	api.ProblemClusterTime: func(t *testing.T) *Node {
		o := options(t, settings(t, 1))
		o.Wall = tomorrow
		n := startWith(t, o)
		ready(t, n)
		stop(t, n)
		return serving(t, o.Config)
	},
	api.ProblemPeerAddress: func(t *testing.T) *Node {
		c := settings(t, 2)
		c.Join = "http://" + address(serving(t, settings(t, 1)), protocolHTTP)
		stop(t, serving(t, c))
		c.Peer = nodetest.Addresses(t, 1)[0]
		return start(t, c)
	},
	api.ProblemLoginBackend: func(t *testing.T) *Node {
		n := serving(t, settings(t, 1))
		rules := `{"resource_server_id":"rabbitmq","issuer":"http://` + nodetest.Addresses(t, 1)[0] + `"}`
		eventually(t, "the rules are set", func() bool {
			return n.management.SetGlobalParameter(t.Context(), "guest", "oauth2", []byte(rules)) == nil
		})
		return n
	},
	api.ProblemPlainPort: func(t *testing.T) *Node {
		c := settings(t, 1)
		c.Cluster = "1=" + c.Peer
		c = onAllAddresses(c)
		c.PeerSecretOptional = true
		return serving(t, c)
	},
	api.ProblemWeakSecret: func(t *testing.T) *Node {
		c := settings(t, 1)
		c.PeerSecret = "secret"
		c = onAllAddresses(c)
		return serving(t, c)
	},
}

// provokedIn lists the files whose tests cause the health problems that this file's tests do not.
var provokedIn = map[string][]string{
	"pulls_test.go":          {api.ProblemShortTTL},
	"mistakes_test.go":       {api.ProblemNodeExcluded},
	"bridge_holding_test.go": {api.ProblemBridgeWaits, api.ProblemSetAside},
	"../admin/management/watch_test.go": {api.ProblemMemory, api.ProblemDisk, api.ProblemCertificate,
		api.ProblemGuest, api.ProblemNodeSilent, api.ProblemNoLeader},
	"../bridge/migration/migrationtest/queues_test.go":      {api.ProblemStranded},
	"../bridge/migration/migrationtest/definitions_test.go": {api.ProblemMigrationHarms},
	"../../../interop/rabbitmq/cases/disk_test.go":          {api.ProblemReadOnly},

	"../testing/simulation/scenario_audit_outcome_test.go": {api.ProblemWeakPassword},
}

func TestEachProblemIsProvokedAndHasItsRemedyInTheManual(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		text, err := os.ReadFile(name)
		succeed(t, err)
		return string(text)
	}
	elsewhere := map[string]bool{}
	for file, ids := range provokedIn {
		for _, id := range ids {
			elsewhere[id] = strings.Contains(read(file), `"`+id)
		}
	}
	all := regexp.MustCompile(`(?m)^\tProblem\w+ += "(.+)"`).FindAllStringSubmatch(read("../api/watch.go"), -1)
	if len(all) != len(provocations)+len(elsewhere) {
		t.Errorf("there are %d problems, and tests of %d", len(all), len(provocations)+len(elsewhere))
	}
	for _, found := range all {
		if id := found[1]; !strings.Contains(read("../../../docs/troubleshooting.md"), "\n### "+id+"\n") ||
			(provocations[id] == nil && !elsewhere[id]) {
			t.Errorf("%s has no heading in the manual, or no test", id)
		}
	}
	for id, provoke := range provocations {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			n := provoke(t)
			eventually(t, "it is seen", func() bool { // uses the report between nodes, because the API delays some problems
				var seen health.Report
				succeed(t, json.Unmarshal(n.groups.Peers().Answer(0, []byte(`{"want":"health"}`)), &seen))
				return slices.ContainsFunc(seen.Findings, func(p api.Problem) bool { return p.ID == id && p.Why != "" && p.Remedy != "" })
			})
		})
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serving(t *testing.T, c config.Config) *Node {
	t.Helper()
	n := start(t, c)
	ready(t, n)
	return n
}

func administer(t *testing.T, n *Node, method, path, body string) {
	t.Helper()
	if status, text := request(t, n, "guest:guest", method, path, body); status/100 != 2 {
		t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
}

// followed starts a primary, and a standby that has caught up with it.
func followed(t *testing.T, holdSeconds float64) (source, standby *Node) {
	t.Helper()
	from, to := pair(t)
	from.LinkHoldSeconds = holdSeconds
	source, standby = serving(t, from), serving(t, to)
	follows(t, source, standby)
	return source, standby
}
