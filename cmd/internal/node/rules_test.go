package node

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Under the default limit, a consumer can lose a message in a fraction of a second.
func TestANewClusterHasTheOlderRulesAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.QuorumDeliveryLimit = -1
		c.QuorumRelaxedChecks = true
		n := serving(t, c)
		dial(t, n)
		for _, group := range n.groups.Data() {
			n.groups.View(group, func(m *core.View) {
				if m.QuorumRules() != c.QuorumRules() || !m.ClientRules().RelaxedChecks {
					t.Errorf("group %d has the rules %+v and %+v", group, m.QuorumRules(), m.ClientRules())
				}
			})
		}
	})
}

const rulesPath = "/api/global-parameters/" + api.RulesParameter

// outlastsRejects checks that a new quorum queue still has a message after more failures than the default limit allows.
func outlastsRejects(t *testing.T, n *Node, queue string) {
	t.Helper()
	b := benchAt(t, n)
	b.declare(queue, amqp.Table{"x-queue-type": "quorum"})
	b.publish(queue, "job")
	for range 2 * core.DefaultDeliveryLimit {
		d, ok, err := b.ch.Get(queue, false)
		if !ok {
			t.Fatalf("%s: the message is gone (%v)", queue, err)
		}
		b.must(d.Reject(true))
	}
}

func TestTheRulesSurviveAFailoverAndARestartWithoutTheirSettings(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		from.HistoryHours = 0
		from.SessionExpiryMax = 7 * 86400
		from.STOMPNackRequeue = false
		source, standby := serving(t, from), serving(t, to)
		administer(t, source, "PUT", rulesPath, `{"value":{"quorum-delivery-limit":-1}}`)
		outlastsRejects(t, source, "at once")
		administer(t, source, "PUT", rulesPath, `{"value":{"max-message-bytes":"128MiB"}}`)
		nodetest.Talk(t, source, []exchange{
			{"DELETE", rulesPath, "", 400, "cannot be deleted"},
			{"PUT", rulesPath, `{"value":{"quorum-delivery-limit":-2}}`, 400, "quorum-delivery-limit"},
			{"PUT", rulesPath, `{"value":{"default-pass":"x"}}`, 400, "default-pass"},
		})
		adopted := func(n *Node) func() bool {
			return func() bool {
				c := n.o.Live.Now()
				return c.HistoryHours == 0 && c.MaxMessageBytes == 128<<20 && c.SessionExpiryMax == 7*86400 && !c.STOMPNackRequeue
			}
		}
		eventually(t, "the standby has the primary's rules", adopted(standby))
		follows(t, source, standby)
		stop(t, source)
		_, err := standby.site.ForcePromote(t.Context())
		succeed(t, err)
		time.Sleep(5 * time.Second)
		outlastsRejects(t, standby, "after the failover")
		stop(t, standby)
		standby = serving(t, to)
		if !adopted(standby)() {
			t.Error("the restarted node is ready without the rules")
		}
		time.Sleep(5 * time.Second)
		outlastsRejects(t, standby, "after the restart")
	})
}

// An older release has logged its rules in the data groups, and has not stored them.
func TestOnlyASetValueReplacesAGroupsRule(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.QuorumNackCounts = true
		n := serving(t, c)
		succeed(t, n.groups.Propose(1, entry.Append(nil, &entry.QuorumRules{HasLimit: true, Limit: -1})))
		time.Sleep(5 * time.Second)
		stop(t, n)
		n = serving(t, c)
		time.Sleep(5 * time.Second)
		n.groups.View(1, func(m *core.View) {
			if got := m.QuorumRules(); got != (entry.QuorumRules{NackCounts: true, HasLimit: true, Limit: -1}) {
				t.Errorf("the group has the rules %+v", got)
			}
		})
	})
}

func TestAShovelWaitsForItsQueuesIfTheyArePredeclaredByDefault(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.ShovelPredeclared = true
		b := benchAt(t, start(t, c))
		administer(t, b.n, "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","dest-uri":"amqp://",
			"src-queue":"from","src-predeclared":false,"dest-queue":"to","reconnect-delay":1}}`)
		time.Sleep(5 * time.Second)
		b.declare("to", amqp.Table{"x-queue-type": "quorum"})
		b.state("s", "running", "")
		b.publish("from", "job")
		b.expect("to", "job")
	})
}

func TestNoMessageIsRetainedIfTheFlagIsIgnored(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTIgnoreRetain = true }, func(t *testing.T, n *Node) {
		c := openMQTT(t, n, mqtttest.Options{})
		c.Publish(mqtttest.Message{Topic: "t", Payload: "old", QoS: 1, Retain: true}).Want("PUBACK #1")
		c.Subscribe("t", 0).Want("SUBACK 00")
		c.Publish(mqtttest.Message{Topic: "t", Payload: "new", Retain: true}).Want("t q0 new")
	})
}
