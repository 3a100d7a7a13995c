//go:build interop

package bridges

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var seed = flag.Uint64("seed", 1, "seed for the moments at which the matrix injects its faults")

// batch is the number of messages that are published before, during and after a fault.
const batch = 30

// side is the source or the destination of the tested shovels: an Understudy primary with its
// standby, and a RabbitMQ.
type side struct {
	pair   *harness.Pair
	active *harness.Node
	rabbit *harness.RabbitMQ
	vhost  string // the scenario's vhost at RabbitMQ, which is shared between scenarios
}

// end is a shovel's source or destination broker, and the protocol that the shovel speaks to it.
type end struct {
	ours     bool
	protocol string
}

var ends = []end{{true, "amqp091"}, {true, "amqp10"}, {false, "amqp091"}, {false, "amqp10"}}

func (e end) String() string {
	return map[bool]string{true: "ours", false: "rabbit"}[e.ours] + "-" + e.protocol
}

// at returns the Understudy or the RabbitMQ at this end of the shovels, and its vhost as a part of
// a path.
func (s *side) at(ours bool) (b broker, vhost string) {
	if ours {
		return broker{"http://" + s.active.Admin, s.active.URL()}, "%2F"
	}
	return broker{s.rabbit.Admin, s.rabbit.URL + s.vhost}, s.vhost
}

// call sends a request to the Understudy or the RabbitMQ at this end of the shovels; VHOST in the
// path stands for its vhost.
func (s *side) call(t *testing.T, ours bool, method, path, body string) {
	t.Helper()
	b, vhost := s.at(ours)
	b.call(t, method, strings.Replace(path, "VHOST", vhost, 1), body)
}

// uris returns a shovel's URIs for its source or destination. The short timeouts make a silent
// broker cause retries.
func (s *side) uris(e end) []string {
	query := map[string]string{"amqp091": "?heartbeat=3", "amqp10": "?idle_time_out=9000"}[e.protocol]
	switch {
	case e.ours:
		return []string{s.pair.Source.Node(1).URL() + query, s.pair.Standby.Node(1).URL() + query}
	case e.protocol == "amqp10":
		return []string{s.rabbit.URL + query + "&hostname=vhost:" + s.vhost}
	}
	return []string{s.rabbit.URL + s.vhost + query}
}

// cell is one shovel. Its source and destination queues have its name.
type cell struct {
	kind     string // the kind of the shovel's source
	from, to end
	arrived  []int
}

func (c *cell) name() string { return fmt.Sprintf("%s.%s.%s", c.kind, c.from, c.to) }

// scenario runs all tested shovels at once through one fault. The shovels run in the source's
// cluster.
type scenario struct {
	t        *testing.T
	from, to *side
	cells    []*cell
	random   *rand.Rand
	next     int // the number of the next message

	mu        sync.Mutex
	confirmed map[bool][]int // by whether the source is ours
}

func TestAShovelLosesNothingInAnyCellOfTheFaultMatrix(t *testing.T) {
	rabbits := []*harness.RabbitMQ{harness.StartRabbitMQ4(t), harness.StartRabbitMQ4(t)}
	for i, f := range faults {
		for j, where := range []string{"source", "destination"} {
			t.Run(where+" "+f.name, func(t *testing.T) {
				s := newScenario(t, rabbits, fmt.Sprint("v", i, "-", j), f)
				s.random = rand.New(rand.NewPCG(*seed, uint64(2*i+j)))
				s.start(where == "destination")
				s.publish(nil)
				s.drain()
				f.run(s, []*side{s.from, s.to}[j])
				s.publish(nil)
				s.drain()
				s.check(f)
				s.from.active.Kill9() // ends the shovels; RabbitMQ's queues would slow its later restarts
				for _, x := range []*side{s.from, s.to} {
					x.call(t, false, "DELETE", "/api/vhosts/VHOST", "")
				}
			})
		}
	}
	if t.Failed() {
		t.Logf("replay with: make failover ONLY=bridges SEED=%d", *seed)
	}
}

func newScenario(t *testing.T, rabbits []*harness.RabbitMQ, vhost string, f fault) *scenario {
	s := &scenario{t: t, confirmed: map[bool][]int{}}
	var sides []*side
	for _, r := range rabbits {
		pair := harness.StartPair(t, harness.PairOptions{Direct: true})
		x := &side{pair: pair, active: pair.Source.Node(1), rabbit: r, vhost: vhost}
		must(t, harness.MakeVhost(r.Admin, vhost))
		if !f.restores {
			x.call(t, true, "PUT", "/api/policies/VHOST/sync", `{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync"}}`)
		}
		sides = append(sides, x)
	}
	s.from, s.to = sides[0], sides[1]
	for _, kind := range []string{"classic", "quorum", "stream", "exchange"} {
		for _, from := range ends {
			for _, to := range ends {
				if kind != "exchange" || from.protocol != "amqp10" { // RabbitMQ 4 has no receiver on an exchange
					s.cells = append(s.cells, &cell{kind: kind, from: from, to: to})
				}
			}
		}
	}
	return s
}

// start declares everything and waits until all shovels run. With strict, a quorum queue drops a
// message that is given back twice.
func (s *scenario) start(strict bool) {
	for _, ours := range []bool{true, false} {
		s.from.call(s.t, ours, "PUT", "/api/exchanges/VHOST/in", `{"type":"fanout","durable":true}`)
		if strict {
			s.from.call(s.t, ours, "PUT", "/api/policies/VHOST/strict",
				`{"pattern":"^quorum","apply-to":"queues","definition":{"delivery-limit":1}}`)
		}
	}
	s.declare(s.from)
	s.declare(s.to)
	for _, c := range s.cells {
		value := map[string]any{
			"src-protocol": c.from.protocol, "src-uri": s.from.uris(c.from), "dest-protocol": c.to.protocol, "dest-uri": s.to.uris(c.to),
			"reconnect-delay": 1, "src-prefetch-count": 20,
		}
		if c.from.ours {
			value["src-uri"] = "amqp://"
		}
		c.address(value, "dest", c.to)
		if c.kind == "exchange" {
			value["src-exchange"] = "in"
		} else {
			c.address(value, "src", c.from)
		}
		body, _ := json.Marshal(map[string]any{"value": value})
		s.from.call(s.t, true, "PUT", "/api/parameters/shovel/VHOST/"+c.name(), string(body))
	}
	s.awaitRunning()
}

func (c *cell) address(value map[string]any, prefix string, e end) {
	if e.protocol == "amqp10" {
		value[prefix+"-address"] = "/queues/" + url.PathEscape(c.name())
		return
	}
	value[prefix+"-queue"], value[prefix+"-predeclared"] = c.name(), true
}

// queues calls visit for each queue of the tested shovels, either at their source or at their
// destination.
func (s *scenario) queues(x *side, visit func(ours bool, name, kind string)) {
	for _, c := range s.cells {
		if x == s.to {
			visit(c.to.ours, c.name(), "classic")
		} else if c.kind != "exchange" {
			visit(c.from.ours, c.name(), c.kind)
		}
	}
}

func (s *scenario) declare(x *side) {
	s.queues(x, func(ours bool, name, kind string) {
		x.call(s.t, ours, "PUT", "/api/queues/VHOST/"+name, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`)
		if x == s.from {
			x.call(s.t, ours, "POST", "/api/bindings/VHOST/e/in/q/"+name, `{}`)
		}
	})
}

// notRunning describes the shovels that do not run.
func (s *scenario) notRunning() (list []string) {
	b, _ := s.from.at(true)
	var rows []struct{ Name, State, Reason string }
	must(s.t, json.Unmarshal([]byte(b.call(s.t, "GET", "/api/shovels", "")), &rows))
	for _, row := range rows {
		if row.State != "running" {
			list = append(list, fmt.Sprintln(row))
		}
	}
	return list
}

func (s *scenario) awaitRunning() {
	harness.Eventually(s.t, func(context.Context) error {
		if list := s.notRunning(); len(list) > 0 {
			return fmt.Errorf("shovels do not run: %s", list)
		}
		return nil
	})
}

// publish sends a batch to both source brokers, each message once, and notes the confirmed ones.
// It calls inject, if that is not nil, at a random message while publishing continues.
func (s *scenario) publish(inject func()) { s.publishAround(1+s.random.IntN(batch/2), inject) }

// publishAround sends a batch to both source brokers, and calls inject after the given number of
// messages.
func (s *scenario) publishAround(before int, inject func()) {
	first, moment := s.next, s.next+before
	s.next += batch
	reached := make(chan struct{})
	reach := sync.OnceFunc(func() { close(reached) })
	var publishers sync.WaitGroup
	defer publishers.Wait()
	for _, ours := range []bool{true, false} {
		b, _ := s.from.at(ours)
		ch := b.channel(s.t)
		must(s.t, ch.Confirm(false))
		publishers.Go(func() {
			defer reach()
			for n := first; n < first+batch; n++ {
				if n == moment {
					reach()
				}
				if confirmed(s.t.Context(), ch, n) {
					s.mu.Lock()
					s.confirmed[ours] = append(s.confirmed[ours], n)
					s.mu.Unlock()
				} else if inject == nil {
					s.t.Errorf("message %d is not confirmed, although nothing fails", n)
					return
				}
			}
		})
	}
	<-reached
	if inject != nil {
		inject()
	}
}

func confirmed(ctx context.Context, ch *amqp.Channel, n int) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	confirm, err := ch.PublishWithDeferredConfirm("in", "", false, false, amqp.Publishing{DeliveryMode: 2, Body: fmt.Append(nil, n)})
	if err != nil {
		return false
	}
	acked, _ := confirm.WaitContext(ctx)
	return acked
}

// drain takes messages from the destinations until every confirmed one has arrived.
func (s *scenario) drain() {
	s.t.Helper()
	channels := map[bool]*amqp.Channel{}
	for _, ours := range []bool{true, false} {
		b, _ := s.to.at(ours)
		channels[ours] = b.channel(s.t)
		defer channels[ours].Close() //nolint:errcheck // nothing is unacknowledged
	}
	err := harness.Await(harness.Timeout, func(context.Context) error {
		var lost []string
		for _, c := range s.cells {
			if len(s.missing(c)) > 0 {
				s.take(channels[c.to.ours], c)
			}
			if missing := s.missing(c); len(missing) > 0 {
				lost = append(lost, fmt.Sprintln(c.name(), "lacks", len(missing), "messages from", missing[0]))
			}
		}
		if len(lost) > 0 {
			return fmt.Errorf("%s", lost)
		}
		return nil
	})
	if err != nil {
		s.t.Fatalf("%v\nshovels that do not run: %s", err, s.notRunning())
	}
	for _, c := range s.cells {
		s.take(channels[c.to.ours], c)
	}
	_, err = channels[true].QueueDeclare("barrier", true, false, false, false, nil) // the standby has the gets now
	must(s.t, err)
}

func (s *scenario) take(ch *amqp.Channel, c *cell) {
	for {
		d, there, err := ch.Get(c.name(), true)
		must(s.t, err)
		if !there {
			return
		}
		n, err := strconv.Atoi(string(d.Body))
		must(s.t, err)
		c.arrived = append(c.arrived, n)
	}
}

func (s *scenario) missing(c *cell) []int {
	return slices.DeleteFunc(slices.Clone(s.confirmed[c.from.ours]), func(n int) bool { return slices.Contains(c.arrived, n) })
}

// check requires that between two clusters of ours with sync, each message came once and in order.
func (s *scenario) check(f fault) {
	duplicates := 0
	for _, c := range s.cells {
		distinct := slices.Compact(slices.Sorted(slices.Values(c.arrived)))
		duplicates += len(c.arrived) - len(distinct)
		if c.from.ours && c.to.ours && !f.restores && !slices.Equal(c.arrived, distinct) {
			s.t.Errorf("%s delivered %v", c.name(), c.arrived)
		}
	}
	s.t.Logf("%d shovels lost none of %d (ours) and %d (RabbitMQ) confirmed messages; %d duplicates in all",
		len(s.cells), len(s.confirmed[true]), len(s.confirmed[false]), duplicates)
}
