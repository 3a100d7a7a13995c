//go:build interop

package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

var (
	orders = flag.Int("orders", 20, "how often the applications move here and back")
	seed   = flag.Uint64("seed", 0, "selects the orders and the random systems; 0 for a random seed")
)

// movePause is the least time between two moves.
const movePause = 500 * time.Millisecond

// deployment is an application that can be restarted at another broker. The URI "" only stops it.
type deployment struct {
	name   string
	moveTo func(uri string)
}

func (p *pair) deploy(name string, run application) deployment {
	stop := func() {}
	p.t.Cleanup(func() { stop() })
	return deployment{name, func(uri string) {
		stop()
		if uri == "" {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		stop = func() {
			cancel()
			<-ended
		}
		go func() {
			defer close(ended)
			if err := connected(uri, func(ch *amqp.Channel) error { return run(ctx, ch) }); err != nil {
				p.t.Errorf("%s at %s: %v", name, uri, err)
			}
		}()
	}}
}

// celery controls a Celery worker and its client.
type celery struct {
	*programs.Program
	workerSince time.Time
	pings       int
}

func (c *celery) do(command string) {
	c.Tell(command)
	c.Says("done")
}

func (c *celery) moveWorker(uri string) {
	c.do("worker " + uri)
	c.workerSince = time.Now()
}

func (c *celery) moveClient(uri string) { c.do("client " + uri) }

func (c *celery) check() {
	c.do("tasks")
	if time.Since(c.workerSince) > subscriptionDelay {
		c.do("ping")
		c.pings++
	}
}

// deployShop starts the test system at RabbitMQ. Each application comes after those that it needs.
func (p *pair) deployShop(s *shop, c *celery) []deployment {
	p.declare(p.there, "jobs", "amq.topic", "jobs.*", amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.headers"})
	p.declare(p.there, "urgent", "amq.topic", "urgent.*", amqp.Table{"x-max-priority": 5, "x-dead-letter-exchange": "amq.headers"})
	p.declare(p.there, "retry", "amq.headers", "", amqp.Table{"x-message-ttl": 1000, "x-dead-letter-exchange": "amq.topic"})
	p.declare(p.there, "rpc", "amq.direct", "rpc", nil)
	p.importDefinitions()
	all := []deployment{
		p.deploy("first worker", s.worker("jobs")),
		p.deploy("second worker", s.worker("jobs")),
		p.deploy("priority worker", s.worker("urgent")),
		p.deploy("announcer", s.announcer),
		p.deploy("exclusive subscriber", s.subscriber("")),
		p.deploy("auto-delete subscriber", s.subscriber("cache")),
		p.deploy("responder", responder),
		p.deploy("queue caller", s.caller(false)),
		p.deploy("direct caller", s.caller(true)),
		{"Celery worker", c.moveWorker},
		{"Celery client", c.moveClient},
		p.deploy("producer", s.producer),
	}
	for _, d := range all {
		d.moveTo(p.there)
	}
	return all
}

func (p *pair) awaitJobs(s *shop) {
	s.mu.Lock()
	n := len(s.jobs)
	s.mu.Unlock()
	harness.Eventually(p.t, func(context.Context) error { return s.checkJobs(n) })
}

func (b brokers) applicationsMove(t *testing.T) {
	chosen := cmp.Or(*seed, rand.Uint64())
	t.Logf("repeat these orders with -args -seed=%d", chosen)
	random := rand.New(rand.NewPCG(chosen, 0))
	p, s := b.pair(t, "shop"), &shop{}
	c := &celery{Program: programs.Celery(t).Start(t, nil, "celery-moves")}
	all := p.deployShop(s, c)
	c.check()
	for _, x := range b.check(t).NotCarried {
		if strings.Contains(fmt.Sprint(x.Objects), "in vhost 'shop'") {
			t.Errorf("the check names %s", x.What)
		}
	}
	p.migrate("start")
	for order := range *orders {
		// An application's first turn moves it here, and its second one back. In every other order, all arrive first.
		turns := slices.Concat(random.Perm(len(all)), random.Perm(len(all)))
		if order%2 == 1 {
			random.Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
		}
		for i, turn := range turns {
			uri, way := p.here, "here"
			if slices.Contains(turns[:i], turn) {
				uri, way = p.there, "back"
			}
			t.Logf("order %d: the %s moves %s", order, all[turn].name, way)
			pause := time.After(movePause)
			all[turn].moveTo(uri)
			c.check()
			<-pause
			if t.Failed() {
				return
			}
		}
		p.awaitJobs(s)
	}
	var rows []struct {
		Notes, Blockers, Differences []string
		NotCarried                   []string `json:"not_carried"`
	}
	p.must(json.Unmarshal([]byte(p.migrate("status", "--json")), &rows))
	for _, line := range slices.Concat(rows[0].Notes, rows[0].Blockers, rows[0].Differences, rows[0].NotCarried) {
		if !strings.Contains(line, "too slowly") { // that depends on the host
			t.Error(line)
		}
	}
	for _, d := range slices.Backward(all) {
		d.moveTo("")
		p.awaitJobs(s)
	}
	t.Logf("%d jobs, %d retries, %d replies, %d broadcasts (%d refused), %d pings; subscriptions were complete after %v",
		len(s.jobs), s.retries.Load(), s.replies.Load(), s.heard.Load(), s.refusals.Load(), c.pings, s.missedMax)
	if out := p.migrate("finish", "--back"); !strings.Contains(out, "This cluster has no messages") {
		t.Error(out)
	}
	for _, queue := range []string{"jobs", "urgent", "retry", "rpc", "celery"} {
		p.awaitLength(p.there, queue, exactly(0))
	}
	p.awaitNoOwnQueues()
}
