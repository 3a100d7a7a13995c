//go:build interop

package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This file runs random systems twice: on RabbitMQ alone, and during a migration.

var cases = flag.Int("cases", 100, "the number of random systems")

const (
	casesAtOnce       = 5
	withoutStatistics = "management_agent.disable_metrics_collector = true\n"
)

// comparison is one random system in two vhosts, of which the second is migrated.
type comparison struct {
	*pair
	random    *rand.Rand
	both      [2]*system
	exchanges []string
	named     map[string]bool // the queues that the check has named
	queues    int
	messages  int
}

func (c *comparison) each(do func(*system) error) error {
	return errors.Join(do(c.both[0]), do(c.both[1]))
}

func (c *comparison) link() link {
	return link{c.exchanges[c.random.IntN(len(c.exchanges))], string(rune('a' + c.random.IntN(3)))}
}

func (b brokers) newComparison(t *testing.T, seed uint64) *comparison {
	vhost := fmt.Sprint("case", seed)
	c := &comparison{pair: &pair{brokers: b, t: t, vhost: vhost}, random: rand.New(rand.NewPCG(seed, 0)), named: map[string]bool{}}
	rabbit := &harness.Node{Admin: strings.TrimPrefix(b.rabbit.Admin, "http://")}
	host := strings.Trim(b.rabbit.URL[strings.Index(b.rabbit.URL, "@"):], "@/")
	pattern, limited := []string{".*", "^app"}[c.random.IntN(2)], c.random.IntN(2) == 0
	for i, name := range []string{"alone" + vhost, vhost} {
		s := &system{
			user: name, vhost: name, brokers: [2]string{host, []string{host, b.node.AMQP}[i]},
			admins:  []*harness.Node{rabbit, b.node}[:i+1],
			readers: map[string]*reader{}, got: map[string][]string{}, failures: map[string]error{},
		}
		c.both[i] = s
		c.must(harness.MakeVhost(b.rabbit.Admin, name))
		c.askRabbitMQ("PUT", "/api/users/"+name, fmt.Sprintf(`{"password":%q,"tags":""}`, name))
		c.askRabbitMQ("PUT", "/api/permissions/"+name+"/"+name, fmt.Sprintf(`{"configure":%q,"write":%[1]q,"read":%[1]q}`, pattern))
		if limited {
			c.askRabbitMQ("PUT", "/api/vhost-limits/"+name+"/max-connections", `{"value":20}`)
		}
	}
	return c
}

// build declares the exchanges, and starts the first readers at RabbitMQ.
func (c *comparison) build() error {
	kinds := map[string]string{"app.calls": "fanout", "app.replies": "direct"}
	for i := range 1 + c.random.IntN(3) {
		c.exchanges = append(c.exchanges, fmt.Sprint("app.x", i))
		kinds[c.exchanges[i]] = []string{"direct", "topic", "fanout"}[c.random.IntN(3)]
	}
	chained := len(c.exchanges) > 1 && c.random.IntN(2) == 0
	err := c.each(func(s *system) error {
		return connected(s.uri(0), func(ch *amqp.Channel) (err error) {
			for name, kind := range kinds {
				err = errors.Join(err, ch.ExchangeDeclare(name, kind, true, false, false, false, nil))
			}
			if chained {
				err = errors.Join(err, ch.ExchangeBind("app.x1", "a", "app.x0", false, nil))
			}
			return err
		})
	})
	err = errors.Join(err, c.add("app.service", queueKind{}, 0, link{"app.calls", ""}))
	for range 3 + c.random.IntN(3) {
		err = errors.Join(err, c.add("", queueKinds[c.random.IntN(len(queueKinds))], 0, c.link(), c.link()))
	}
	return err
}

func (c *comparison) add(name string, kind queueKind, broker int, links ...link) error {
	c.queues++
	name = cmp.Or(name, fmt.Sprint("app.q", c.queues))
	return c.each(func(s *system) error {
		r := &reader{queueKind: kind, name: name, links: map[link]bool{}}
		for _, l := range links {
			r.links[l] = true
		}
		s.readers[name] = r
		return s.start(r, broker)
	})
}

// deploy changes the definitions at one broker, as a new version of an application does.
func (c *comparison) deploy(brokers int) error {
	names := slices.Sorted(maps.Keys(c.both[0].readers))
	name, l, choice := names[c.random.IntN(len(names)-1)], c.link(), c.random.IntN(4) // the last is the service
	if choice == 0 {
		return c.add("", queueKind{}, c.random.IntN(brokers), l)
	}
	return c.each(func(s *system) error {
		r := s.readers[name]
		old := slices.SortedFunc(maps.Keys(r.links), func(a, b link) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		switch {
		case choice == 1 && len(names) > 2:
			if r.uri == s.uri(0) && !r.exclusive {
				s.deleted = append(s.deleted, name)
			}
			_, err := r.ch.QueueDelete(s.queue(r), false, false, false)
			r.stop()
			delete(s.readers, name)
			return err
		case choice == 2 && len(old) > 0:
			delete(r.links, old[0])
			return r.ch.QueueUnbind(s.queue(r), old[0].key, old[0].exchange, nil)
		}
		r.links[l] = true
		return r.ch.QueueBind(s.queue(r), l.key, l.exchange, false, nil)
	})
}

// change moves some applications, and changes a definition.
func (c *comparison) change() (err error) {
	for _, name := range slices.Sorted(maps.Keys(c.both[0].readers)) {
		if broker := c.random.IntN(3); broker < 2 {
			err = errors.Join(err, c.each(func(s *system) error { return s.start(s.readers[name], broker) }))
		}
	}
	settle := func(s *system) error { return s.awaitBindings(c.named) }
	if err != nil {
		return err
	}
	if err := c.each(settle); err != nil {
		return err
	}
	if err := c.deploy(2); err != nil {
		return err
	}
	return c.each(settle)
}

// traffic publishes and calls at random brokers, and compares the results.
func (c *comparison) traffic() (err error) {
	for range 2 {
		broker, links, first := c.random.IntN(2), []link{c.link(), c.link(), c.link(), c.link()}, c.messages
		c.messages += 2 * len(links)
		err = errors.Join(err, c.each(func(s *system) error { return errors.Join(s.send(broker, links, first), s.call(broker)) }))
	}
	if err != nil {
		return err
	}
	return harness.Await(harness.Timeout, c.compare)
}

// send publishes a job and one that is retried to each link.
func (s *system) send(broker int, links []link, first int) error {
	return connected(s.uri(broker), func(ch *amqp.Channel) (err error) {
		for i, l := range slices.Concat(links, links) {
			body := fmt.Append(nil, []string{"job ", "retry "}[i/len(links)], first+i)
			err = errors.Join(err, publish(ch, l.exchange, l.key, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}))
		}
		return err
	})
}

// compare fails unless the results are equal, and stay so for a moment.
func (c *comparison) compare(context.Context) error {
	var all []map[string]string
	for range 2 {
		for _, s := range c.both {
			results := s.results()
			maps.DeleteFunc(results, func(name, _ string) bool { return c.named[name] })
			all = append(all, results)
		}
		time.Sleep(500 * time.Millisecond)
	}
	for _, other := range all[1:] {
		if !maps.Equal(all[0], other) {
			return fmt.Errorf("RabbitMQ alone gives\n%v\nbut the migration\n%v", all[0], other)
		}
	}
	return nil
}

type checked struct {
	InTheWay   []struct{ What, Remedy string } `json:"in_the_way"`
	NotCarried []struct {
		What    string
		Objects []string
	} `json:"not_carried"`
}

// check runs `migrate check`.
func (b brokers) check(t testing.TB) (report checked) {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), "migrate", "check", b.rabbit.Admin, "--user", "guest:guest", "--json")
	out, _ := cmd.Output() // it exits with 1 if there are blockers
	if err := json.Unmarshal(out, &report); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return report
}

// applyRemedies grants the permissions that the check asks for.
func (c *comparison) applyRemedies(report checked) {
	permissions := regexp.MustCompile(`set_permissions -p ` + c.vhost + ` ` + c.vhost + ` '(\S*)' '(\S*)' '(\S*)'$`)
	for _, x := range report.InTheWay {
		if p := permissions.FindStringSubmatch(x.Remedy); p != nil {
			c.askRabbitMQ("PUT", "/api/permissions/"+c.vhost+"/"+c.vhost,
				fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, p[1], p[2], p[3]))
		}
	}
}

// noteNamed notes the queues that the check has named.
func (c *comparison) noteNamed(report checked, statistics bool) {
	for name, r := range c.both[1].readers {
		for _, x := range report.NotCarried {
			unknown := !statistics && r.polls && strings.HasPrefix(x.What, "the consumers are unknown")
			c.named[name] = c.named[name] || unknown || slices.Contains(x.Objects, fmt.Sprintf("'%s' in vhost '%s'", name, c.vhost))
		}
		if c.named[name] && !r.risky {
			c.t.Errorf("%s: the check names the ordinary queue %s", c.vhost, name)
		}
	}
}

// end checks that no deleted queue has returned, and removes the vhosts.
func (c *comparison) end() {
	listed := c.askRabbitMQ("GET", "/api/queues/"+c.vhost+"?columns=name", "")
	for _, name := range c.both[1].deleted {
		if !c.named[name] && strings.Contains(listed, `"`+name+`"`) {
			c.t.Errorf("%s: the deleted queue %s is back at RabbitMQ", c.vhost, name)
		}
	}
	c.migrate("stop")
	for _, s := range c.both {
		for _, r := range s.readers {
			r.stop()
		}
		c.askRabbitMQ("DELETE", "/api/vhosts/"+s.vhost, "")
		_, err := c.node.Do(c.t.Context(), "DELETE", "/api/vhosts/"+s.vhost, nil)
		c.must(err)
	}
}

// compareBatch runs some cases together, because the import and the check cover a whole broker.
func (b brokers) compareBatch(t *testing.T, first uint64, statistics bool) {
	var all []*comparison
	var vhosts []string
	for i := range uint64(casesAtOnce) {
		all = append(all, b.newComparison(t, first+i))
		vhosts = append(vhosts, all[i].vhost)
	}
	together := func(step func(*comparison) error) {
		var running sync.WaitGroup
		for _, c := range all {
			running.Go(func() {
				if err := step(c); err != nil {
					status, _ := b.node.Command(t.Context(), "migrate", "status", "--vhosts", c.vhost)
					t.Errorf("%s: %v\n%s", c.vhost, err, status)
				}
			})
		}
		running.Wait()
	}
	command := func(args ...string) {
		_, err := b.node.Command(t.Context(), append([]string{"migrate"}, args...)...)
		all[0].must(err)
	}
	importAll := func() { command("import", strings.Replace(b.rabbit.Admin, "//", "//guest:guest@", 1)) }
	together((*comparison).build)
	importAll()
	together(func(c *comparison) error { return errors.Join(c.deploy(1), c.deploy(1)) })
	if first/casesAtOnce%4 < 2 {
		importAll()
	}
	time.Sleep(12 * time.Second) // RabbitMQ's statistics show the clients that poll
	report := b.check(t)
	for _, c := range all {
		c.applyRemedies(report)
		c.noteNamed(report, statistics)
	}
	command("start", "--accept-not-carried=.*", "--vhosts", strings.Join(vhosts, ","),
		"--from", b.rabbit.URL, "--from-admin", b.rabbit.Admin)
	for round := 0; round < 3 && !t.Failed(); round++ {
		together((*comparison).change)
		report := b.check(t) // a restricted user's new queue is a new blocker
		for _, c := range all {
			c.applyRemedies(report)
		}
		together((*comparison).traffic)
	}
	for _, c := range all {
		if results := c.both[0].results(); results["caller"] == "" {
			t.Errorf("%s has had no traffic", c.vhost)
		}
		c.end()
	}
}

func TestRandomSystemsGetTheSameMessagesOrAreNamed(t *testing.T) {
	first := cmp.Or(*seed, rand.Uint64N(1<<20)*2*casesAtOnce)
	for i, config := range []string{"", withoutStatistics} {
		t.Run([]string{"statistics", "no statistics"}[i], func(t *testing.T) {
			b := brokers{harness.StartConfiguredRabbitMQs(t, []string{config})[0], harness.StartNode(t, harness.Options{})}
			for n := i * casesAtOnce; n < *cases; n += 2 * casesAtOnce {
				t.Run(fmt.Sprint("seed=", first+uint64(n)), func(t *testing.T) { b.compareBatch(t, first+uint64(n), config == "") })
			}
		})
	}
}
