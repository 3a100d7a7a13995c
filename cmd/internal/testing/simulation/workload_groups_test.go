package simulation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	groupQueue = sessionQueue
	// proofQueue takes the messages whose confirms tell a consumer that the broker still knows it.
	proofQueue = "proofs"
	// groupBacklogMax is the number of unfinished messages at which the publisher skips a key.
	groupBacklogMax = 8
)

// groupClients are a publisher and competing consumers of one queue with message groups.
type groupClients struct {
	world  *World
	vhost  api.Vhost
	source string // the queue's x-message-group-key

	stopPublisher func()
	stopRepairs   func()
	stopConsumers []func()
	burst         []*groupMessage // not yet confirmed; belongs to the publisher

	mu       sync.Mutex // guards the fields below, the history's records and those of the consumers
	history  groupHistory
	last     time.Duration
	timeouts int // that have cancelled a consumer, and left its channel open
}

// MessageGroups is the workload of consumers that come, go, requeue and stall on a queue with message
// groups. The seed chooses the queue's arguments and its durability class.
func MessageGroups(w *World) Clients { return startGroups(w) }

func startGroups(w *World) *groupClients {
	random := w.Random("message groups")
	rule := Pick(random, []placementRule{{}, {}, {Sync: "confirmed"}})
	g := &groupClients{
		world:   w,
		vhost:   addVhost(w, "grouped", rule, api.NewVhost{}),
		source:  Pick(random, []string{"routing-key", "group-id", "header:key", "header:key"}),
		history: groupHistory{limit: Pick(random, []int{1, 1, 2, 4}), defersSyncs: defersSyncs(rule.Sync)},
	}
	arguments := amqp.Table{"x-message-group-key": g.source, "x-message-group-in-flight": g.history.limit}
	if random.IntN(2) == 0 {
		arguments["x-queue-type"] = "quorum"
		arguments["x-delivery-limit"] = -1
		arguments["x-delayed-retry-type"] = Pick(random, []string{"disabled", "all", "all"})
		arguments["x-delayed-retry-min"] = 100
		arguments["x-delayed-retry-max"] = 300
	}
	w.Eventf("the queue in /%s has the class %s and the arguments %v", g.vhost.Name, g.vhost.Class, arguments)
	w.Await("the queue with message groups exists", func() error { return g.declare(Pick(random, w.Sites[0].Nodes), arguments) })

	g.stopPublisher = g.start("publisher", g.publish)
	g.stopRepairs = g.start("operator", g.repair)
	for _, c := range groupConsumers(random) {
		c.groupClients = g
		g.stopConsumers = append(g.stopConsumers, g.start(c.name, c.visit))
	}
	return g
}

func (g *groupClients) declare(n *Node, arguments amqp.Table) error {
	conn, err := n.dialAMQP(g.vhost.Name, nil)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	_, errGroups := ch.QueueDeclare(groupQueue, true, false, false, false, arguments)
	_, errProofs := ch.QueueDeclare(proofQueue, true, false, false, false, amqp.Table{"x-max-length": 1})
	return errors.Join(errGroups, errProofs, ch.QueueBind(groupQueue, "", "amq.fanout", false, nil))
}

// now returns a later time at each call, so that times also give the order of events. The caller holds mu.
func (g *groupClients) now() time.Duration {
	g.last = max(g.last+1, g.world.elapsed())
	return g.last
}

// locked runs a function that uses the history.
func (g *groupClients) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *groupClients) start(name string, client func(context.Context, *clientVisit) error) (stop func()) {
	return startVisits(g.world, "grouped "+name, client)
}

// openChannel connects by AMQP 0-9-1, and opens a channel with confirms. session may be "".
func (g *groupClients) openChannel(ctx context.Context, v *clientVisit, session string) (*amqp.Channel, error) {
	config := configUntil(ctx, g.world)
	if session != "" {
		config.Properties = amqp.Table{"x-session-id": session, "x-session-expiry": int32(86400)}
	}
	conn, err := amqp.DialConfig(v.node.AMQPURL()+g.vhost.Name, config)
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	return ch, ch.Confirm(false)
}

// publish sends each burst until it is confirmed. Its named session discards the duplicates, so the
// queue has the messages in the order of their numbers.
func (g *groupClients) publish(ctx context.Context, v *clientVisit) error {
	ch, err := g.openChannel(ctx, v, "publisher")
	for err == nil && ctx.Err() == nil {
		v.watchdog.Reset(silenceMax)
		if len(g.burst) == 0 {
			time.Sleep(Between(v.random, 0, 300*time.Millisecond))
			g.locked(func() { g.addBurst(v.random) })
		}
		err = g.sendBurst(ch)
	}
	return err
}

// addBurst makes new messages. The first key is hot, and a few messages have none.
func (g *groupClients) addBurst(random *rand.Rand) {
	backlog := map[string]int{}
	for _, m := range g.history.unfinished() {
		backlog[m.key]++
	}
	for range 1 + random.IntN(burstMax) {
		key := Pick(random, []string{"a", "a", "a", "a", "b", "b", "c", "d", "e", ""})
		if key == "" && g.source == "routing-key" {
			key = "f"
		}
		if backlog[key] >= groupBacklogMax {
			continue
		}
		m := &groupMessage{number: len(g.history.messages), key: key, sent: g.now(), confirmed: never, finished: never}
		g.history.messages = append(g.history.messages, m)
		g.burst = append(g.burst, m)
	}
}

func (g *groupClients) sendBurst(ch *amqp.Channel) error {
	var confirms []*amqp.DeferredConfirmation
	for _, m := range g.burst {
		g.locked(func() { m.attempts++ })
		routingKey, message := g.encode(m)
		pending, err := ch.PublishWithDeferredConfirm("amq.fanout", routingKey, false, false, message)
		if err != nil {
			return err
		}
		confirms = append(confirms, pending)
	}
	for _, pending := range confirms {
		if !pending.Wait() {
			return errUnconfirmed
		}
	}
	for _, m := range g.burst {
		g.locked(func() { m.confirmed = g.now() })
	}
	g.burst = nil
	return nil
}

func (g *groupClients) encode(m *groupMessage) (routingKey string, message amqp.Publishing) {
	number := fmt.Sprint(m.number)
	message = amqp.Publishing{MessageId: number, Body: []byte(number), Headers: amqp.Table{"x-dedup-id": number}}
	switch {
	case m.key == "":
	case g.source == "routing-key":
		routingKey = m.key
	case g.source == "group-id":
		message.Headers["JMSXGroupID"] = m.key
	default:
		message.Headers["key"] = m.key
	}
	return routingKey, message
}

// Groups returns the data groups that these clients need, or nil for all.
func (g *groupClients) Groups() []uint64 { return g.world.groupsNeededBy(g.vhost) }

// await waits for a condition on the history, which first learns of the reported losses and wrong clocks.
func (g *groupClients) await(goal string, check func(*groupHistory) error) {
	w := g.world
	w.Await(goal, func() (err error) {
		g.locked(func() {
			for _, l := range w.losses[len(g.history.losses):] {
				g.history.losses = append(g.history.losses, period{l.from.Sub(w.began), l.until.Sub(w.began)})
			}
			g.history.wrongClocks = slices.ContainsFunc(w.Sites, func(s *Site) bool { return s.hadWrongClock })
			err = check(&g.history)
		})
		return err
	})
}

// AwaitProgress implements Clients. It waits until a new message is finished.
func (g *groupClients) AwaitProgress() {
	var old int
	g.locked(func() { old = len(g.history.messages) })
	g.await("the message groups make progress", func(h *groupHistory) error {
		for _, m := range h.messages[old:] {
			if m.finished != never {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("none of %d new messages is finished", len(h.messages)-old), noGroupIsStuck(h))
	})
}

func noGroupIsStuck(h *groupHistory) error {
	if left := h.unfinished(); len(left) > 0 {
		return fmt.Errorf("%d messages are left, from number %d with the key %q; the history has the faults %q",
			len(left), left[0].number, left[0].key, h.check())
	}
	return nil
}

// awaitSlowDrain gives each unfinished message its own timeout. A standby that parks clients keeps
// a consumer for silenceMax at each of its nodes, so the queue may seldom have a consumer.
func (g *groupClients) awaitSlowDrain() {
	for left := math.MaxInt; left > 0; {
		g.await("the backlog of the message groups shrinks", func(h *groupHistory) error {
			if len(h.unfinished()) >= left {
				return noGroupIsStuck(h)
			}
			left = len(h.unfinished())
			return nil
		})
	}
}

// Finish implements Clients.
func (g *groupClients) Finish() {
	w := g.world
	g.stopPublisher()
	g.stopRepairs()
	if twoSites(w) {
		g.awaitSlowDrain()
	}
	g.await("every confirmed message of a group is finished", noGroupIsStuck)
	awaitEmptySessionQueue(w, g.vhost)
	for _, stop := range g.stopConsumers {
		stop()
	}
	w.Eventf("message groups: %d messages, %d timeouts, %+v", len(g.history.messages), g.timeouts, g.history.count())
	if faults := g.history.check(); len(faults) > 0 {
		w.Errorf("the message groups have %d faults:\n%s", len(faults), strings.Join(faults[:min(len(faults), 10)], "\n"))
	}
}
