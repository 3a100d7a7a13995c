package migrationtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

func twoGroups(c *config.Config) { c.Groups = 2 }

// startPrimary starts a broker that serves standbys and backups.
func startPrimary(t *testing.T) *broker {
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte(strings.Repeat("secret", 8)), 0o600))
	return startBroker(t, func(c *config.Config) {
		c.Link = nodetest.Addresses(t, 1)[0]
		c.LinkServeTokenFile = token
	})
}

// restored starts another broker from a new backup.
func (b *broker) restored() *broker {
	t, ctx := b.t, b.t.Context()
	place, err := backup.Open(ctx, t.TempDir())
	must(t, err)
	_, err = backup.Run(ctx, backup.RunOptions{
		Host: nodetest.Host(), Sources: []string{b.settings.Link}, TokenFile: b.settings.LinkServeTokenFile,
		To: place, Logger: nodetest.Logger(t, "backup"),
	})
	must(t, err)
	list, err := backup.List(ctx, place)
	must(t, err)
	past, _, err := backup.Choose(list, "", time.Time{}, func(_, _ int64) {})
	must(t, err)
	return startBroker(t, func(c *config.Config) {
		_, err := node.Restore(ctx, node.RestoreOptions{Options: launch.Options(t, *c), Past: past})
		must(t, err)
	})
}

func TestARestoredClusterLeavesRabbitMQAloneUntilItGoesLive(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		s := &scene{t, startBroker(t), startPrimary(t)}
		production := s.there.client().durable("jobs", nil).fill("", "jobs", 30).durable("gone", nil)
		subscriber := s.here.client()
		subscriber.bind(subscriber.temporary("news", true), "amq.fanout", "")
		s.move()
		time.Sleep(2 * delay)
		spare, successor := &scene{t, s.there, s.here.restored()}, &scene{t, s.there, s.here.restored()}
		s.there.deleteAll([]string{"queues/%2F/gone"})
		nodetest.Stop(t, s.here.Node)
		in := successor.here.client().consume("jobs", 0)
		successor.here.await("/api/problems", "restored from a backup", true)
		spare.stop()
		if n := production.ready("jobs"); n != 30 || !s.there.shows("/api/queues", ".news") {
			t.Fatalf("RabbitMQ has %d of 30 jobs, or has lost the original's proxy", n)
		}
		nodetest.Call(t, successor.here, "POST", "/api/go-live", "", 204)
		expect(t, in, "", "jobs", 30)
		s.there.want("/api/queues", "gone", false)
	})
}

func TestAPromotedStandbyContinuesTheMigration(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		s := &scene{t, startBroker(t), startPrimary(t)}
		c := nodetest.Settings(t, 1)
		c.Standby = true
		c.LinkSource = s.here.settings.Link
		c.LinkTokenFile = s.here.settings.LinkServeTokenFile
		standby := &broker{Node: launch.Node(t, c), t: t, settings: c}
		s.there.client().durable("jobs", nil).fill("", "jobs", 30)
		const session = "mqtt-subscription-lampqos1" // it has a proxy, and outlasts the failover
		s.here.client().durable(session, nil).bind(session, "amq.fanout", "")
		s.there.client().durable("gone", nil)
		s.move()
		standby.await("/api/queues", `"gone"`, true)
		time.Sleep(2 * delay)
		nodetest.Stop(t, s.here.Node)
		s.there.deleteAll([]string{"queues/%2F/gone"})
		s.there.client().fill("amq.fanout", "k", 5)
		time.Sleep(delay)
		if s.there.shows("/api/connections", "understudy migration") {
			t.Error("the standby runs the migration")
		}
		nodetest.Call(t, standby, "POST", "/api/link/promote?force=true", "", 200)
		nodetest.Ready(t, standby.Node)
		expect(t, standby.client().consume("jobs", 0), "", "jobs", 30)
		expect(t, standby.client().consume(session, 0), "amq.fanout", "k", 5)
		s.there.want("/api/queues", "gone", false)
	})
}

func TestAMigrationFollowsItsVhostToAnotherGroup(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		s := &scene{t, startBroker(t), startBroker(t, twoGroups)}
		s.there.client().durable("jobs", nil).fill("", "jobs", 30).durable("gone", nil)
		s.move()
		time.Sleep(2 * delay)
		s.there.deleteAll([]string{"queues/%2F/gone"})
		before, _ := s.here.VhostHome("/")
		nodetest.Call(t, s.here, "POST", "/api/vhosts/%2F/move", fmt.Sprintf(`{"to_group":%d}`, 3-before.Group), 204)
		nodetest.Eventually(t, "the vhost has moved", func() bool {
			v, _ := s.here.Accounts().Vhost("/")
			return v.Group != before.Group && !v.Relocation.Moving
		})
		expect(t, s.here.client().consume("jobs", 0), "", "jobs", 30)
		s.there.want("/api/queues", "gone", false)
	})
}

func TestAFragmentedVhostExchangesJobsAndNamesWhatItRefuses(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		s := &scene{t, startBroker(t), startBroker(t, twoGroups)}
		nodetest.Call(t, s.here, "PUT", "/api/vhosts/wide", `{"fragments":2}`, 201)
		old := s.there.client().durable("jobs", nil).fill("", "jobs", 60)
		old.temporary("cache", false)
		nodetest.Call(t, s.here, "PUT", "/api/migrations/wide",
			`{"mode":"move","from":"`+s.there.uri()+`/%2F","from_admin":"http://`+s.there.settings.Admin+`"}`, 204)
		s.here.await("/api/migrations", "does not support auto-delete queues", true)
		if s.here.shows("/api/migrations?vhost=%2F", "wide") || !s.here.shows("/api/migrations?vhost=%2F&vhost=wide", "wide") {
			t.Error("the listing does not select vhosts")
		}
		worker := s.here.clientIn("wide").durable("jobs", nil)
		in := worker.consume("jobs", 0)
		for range 60 {
			next(t, in)
		}
		worker.leave()
		for range 4 {
			s.here.clientIn("wide").fill("", "jobs", 15)
		}
		in = old.consume("jobs", 0)
		for range 60 {
			next(t, in)
		}
		nodetest.Call(t, s.here, "PUT", "/api/migrations/wide", `{"mode":"stop"}`, 204)
		s.here.await("/api/migrations", "vhost", false)
	})
}

func TestAnotherNodeContinuesTheMigration(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		nodes := map[string]*broker{}
		for _, c := range nodetest.Together(t, 3) {
			nodes[api.NodeName(c.NodeID)] = &broker{Node: launch.Node(t, c), t: t, settings: c}
		}
		s := &scene{t, startBroker(t), nodes[api.NodeName(1)]}
		nodetest.Ready(t, s.here.Node, nodes[api.NodeName(2)].Node, nodes[api.NodeName(3)].Node)
		s.move()
		runner := nodes[s.status().Node]
		if runner == s.here {
			s.here = nodes[api.NodeName(2)]
		}
		subscriber := s.here.client()
		queue := subscriber.temporary("", true)
		in := subscriber.bind(queue, "amq.fanout", "").consume(queue, 0)
		time.Sleep(delay)
		nodetest.Stop(t, runner.Node)
		s.there.client().fill("amq.fanout", "k", 20)
		expect(t, in, "amq.fanout", "k", 20)
	})
}
