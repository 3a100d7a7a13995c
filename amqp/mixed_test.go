package amqp_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// go test ./amqp -run Mixed -args [-walks=N] [-seed=S]
var (
	mixedWalks = flag.Int("walks", 10, "random walks over both protocols")
	mixedSeed  = flag.Uint64("seed", 0, "seed of the first walk, 0 for one from the clock; later walks count on from it")
)

const mixedSteps = 150

// Clients of both protocols perform random operations on the same queues. After each step, their
// deliveries and the queues' contents are compared with a model.
func TestMixedProtocolsAgreeWithTheModel(t *testing.T) {
	first := *mixedSeed
	if first == 0 {
		first = uint64(time.Now().UnixNano() % 1_000_000_000)
	}
	for seed := first; seed < first+uint64(*mixedWalks) && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := newMixed(t, seed)
			defer func() {
				if t.Failed() {
					t.Logf("replay: go test ./amqp -run Mixed -args -walks=1 -seed=%d\nthe last steps:\n%s",
						seed, strings.Join(x.steps[max(0, len(x.steps)-12):], "\n"))
				}
			}()
			for x.step = 1; x.step <= mixedSteps && !t.Failed(); x.step++ {
				x.next()
			}
		})
	}
}

// mixed is one run of the randomized test: a broker, a reference model of it, and clients of both
// protocols.
type mixed struct {
	*mixedModel
	t       *testing.T
	rng     *rand.Rand
	memory  *memory
	address string
	clients []mixedClient
	steps   []string
}

// mixedClient is a connection of either protocol. It consumes from an idle queue, whose consumer
// count shows whether its session still exists.
type mixedClient interface {
	act(x *mixed)
	barrier()
	leave(abruptly bool)
	idle() string
	its() []*taker
}

func newMixed(t *testing.T, seed uint64) *mixed {
	_, m, address := serve(t, nil)
	x := &mixed{
		mixedModel: &mixedModel{now: 4_000_000_000_000, queues: mixedQueues()},
		t:          t,
		rng:        rand.New(rand.NewPCG(seed, 1)),
		memory:     m,
		address:    address,
	}
	m.mu.Lock()
	m.clock = x.now
	m.mu.Unlock()
	m.control(t, &entry.LevelRaise{Level: entry.Level})
	c := dialRaw(t, address)
	for _, e := range exchanges {
		var arguments message.Table
		if e.kind == "x-delayed-message" {
			arguments = message.Table{{Key: "x-delayed-type", Value: "direct"}}
		}
		c.send(1, &wire091.ExchangeDeclare{Exchange: e.name, Type: e.kind, Arguments: message.AppendTable(nil, arguments)})
		c.await(wire091.IDExchangeDeclareOk)
	}
	for _, q := range x.queues {
		c.send(1, &wire091.QueueDeclare{Queue: q.name, Durable: true, Arguments: message.AppendTable(nil, q.arguments)})
		c.await(wire091.IDQueueDeclareOk)
	}
	for _, b := range bindings {
		c.send(1, &wire091.QueueBind{
			Queue:      b.queue,
			Exchange:   b.exchange,
			RoutingKey: b.key,
			Arguments:  message.AppendTable(nil, b.headers),
		})
		c.await(wire091.IDQueueBindOk)
	}
	for i := range 4 {
		x.clients = append(x.clients, x.connect(i, i%2 == 0))
	}
	return x
}

func (x *mixed) connect(number int, v10 bool) mixedClient {
	idle := fmt.Sprintf("idle %d %d", number, x.step)
	if v10 {
		return newMixed10(x, idle)
	}
	return newMixed091(x, idle)
}

// did records a step for the failure report.
func (x *mixed) did(format string, args ...any) {
	x.steps = append(x.steps, fmt.Sprintf("%d: ", x.step)+fmt.Sprintf(format, args...))
}

func (x *mixed) next() {
	switch n := x.rng.IntN(40); n {
	case 0:
		x.reconnect()
	case 1, 2:
		x.now += int64(pick(x.rng, 500, 1500, 3000))
		x.did("it is %d", x.now%1_000_000)
		x.memory.mu.Lock()
		x.memory.clock = x.now
		x.memory.mu.Unlock()
	default:
		x.clients[x.rng.IntN(len(x.clients))].act(x)
	}
	x.hear()
	x.compare()
}

// hear waits until the broker has finished all pending work, and compares the results with the
// model.
func (x *mixed) hear() {
	for _, c := range x.clients { // waits until all commands are applied
		c.barrier()
	}
	x.memory.control(x.t, &entry.Tick{})
	for _, c := range x.clients { // waits until all resulting deliveries have arrived
		c.barrier()
	}
	x.arrive()
	if err := x.match(); err != nil {
		x.t.Error(err)
	}
}

func (x *mixed) reconnect() {
	at, abruptly := x.rng.IntN(len(x.clients)), chance(x.rng, 2)
	c := x.clients[at]
	x.did("client %d leaves, abruptly %v", at, abruptly)
	c.leave(abruptly)
	waitFor(x.t, func() bool {
		q, _ := x.memory.look().Queue("/", c.idle())
		return q.Consumers == 0
	})
	for _, y := range c.its() {
		x.release(y, true)
		x.drop(y)
	}
	x.clients[at] = x.connect(at, chance(x.rng, 2))
}

// compare checks the broker's queues against the model.
func (x *mixed) compare() {
	for _, q := range x.queues {
		held, consumers := 0, 0
		for _, y := range x.takers {
			if y.queue == q {
				consumers++
			}
			for _, h := range y.held {
				if h.from == q {
					held++
				}
			}
		}
		is, _ := x.memory.look().Queue("/", q.name)
		if is.Ready != len(q.ready) || is.Unacknowledged != held || is.Consumers != consumers {
			x.t.Errorf("%s has %d ready, %d unacknowledged and %d consumers, want %d, %d and %d",
				q.name, is.Ready, is.Unacknowledged, is.Consumers, len(q.ready), held, consumers)
		}
	}
}

func (x *mixed) anyQueue() *mixedQueue { return x.queues[x.rng.IntN(len(x.queues))] }

// destination returns a random exchange and routing key. For the default exchange, most keys name a
// queue.
func (x *mixed) destination() (exchange, key string) {
	if chance(x.rng, 2) {
		if chance(x.rng, 8) {
			return "", "nowhere"
		}
		return "", x.anyQueue().name
	}
	return pick(x.rng, "amq.direct", "amq.fanout", "amq.topic", "amq.headers", "later",
		"later", "hashed", "spread", "any"), pick(x.rng, keys...)
}

// settles removes the unsettled deliveries that the predicate selects from the model, and calls do
// for each.
func (x *taker) settles(which func(holding) bool, do func(holding)) {
	held := x.held
	x.held = nil
	for _, h := range held {
		if which(h) {
			do(h)
		} else {
			x.held = append(x.held, h)
		}
	}
}
