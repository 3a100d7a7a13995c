package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// publisherLogin keeps its permissions, so that a clean close proves that no publish was forbidden.
	publisherLogin = "source"
	// trackedChanges is the number of an administrator's changes in a run.
	trackedChanges = 6
)

// trackedKeys are the routing keys. Each has several queues.
var trackedKeys = []string{"red", "green"}

// accounting is one run of the search.
type accounting struct {
	*copyLedger
	nodes         []*Node      // those that serve clients
	pair          *linkedSites // nil without a standby
	consumerLogin atomic.Pointer[string]
	moveMayFail   []string // the further causes for which the last move may have failed
}

func TestEveryCopyOfAMessageIsAccountedFor(t *testing.T) {
	total := map[copyOutcome]int{}
	Search(t, 12, func(w *World) {
		a := newAccounting(w)
		a.addQueues(w.Random("queues"))
		stop := inTurn(a.startClients(), a.startStalls())
		a.administer()
		stop()
		a.readTheRest()
		for outcome, count := range a.audit() {
			total[outcome] += count
		}
		for end, count := range a.auditHistory() {
			total[copyOutcome("in the history, "+end)] += count
		}
		w.Check(EqualReplicas)
	})
	for _, outcome := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%7d copies: %s", total[outcome], outcome)
	}
}

// newAccounting starts one or three nodes. Every other seed gives them a standby for which they wait.
func newAccounting(w *World) *accounting {
	random := w.Random("shape")
	w.wiretap = &wiretap{sockets: map[string]*recording{}}
	w.sendBuffer = Pick(random, []int{4 << 10, 16 << 10}) // so that a slow reader blocks the node's writes
	a := &accounting{copyLedger: &copyLedger{world: w, byName: map[string]*trackedMessage{}, acknowledged: map[trackedCopy]bool{}}}
	size := Pick(random, []int{1, 1, 1, 3})
	if w.seed%2 == 1 {
		a.pair = new(addLinkedSites(w, size, 1, 2).start())
		a.pair.requireSync("block")
	} else {
		Cluster(size)(w)
	}
	a.nodes = w.Sites[0].Nodes
	a.addUser(publisherLogin)
	a.addUser("worker")
	a.consumerLogin.Store(new("worker"))
	return a
}

// addQueues gives each key a queue that nobody reads, and adds most of the other kinds.
func (a *accounting) addQueues(random *rand.Rand) {
	for _, key := range trackedKeys {
		a.add(&trackedQueue{name: "unread-" + key, key: key})
	}
	limit := fmt.Sprintf(`"x-max-length":%d,`, 2+random.IntN(12))
	letters := func() *trackedQueue { return &trackedQueue{} }
	owner := func(protocol, session string, acknowledges bool) *clientStyle {
		return &clientStyle{protocol: protocol, acknowledges: acknowledges, session: session, sessionSeconds: secondsMax}
	}
	for _, q := range []*trackedQueue{
		{name: "classic"},
		{name: "quorum", arguments: `"x-queue-type":"quorum","x-delivery-limit":-1`},
		{name: "reject-publish", arguments: limit + `"x-overflow":"reject-publish"`, refuses: true},
		{name: "reject-publish-dlx", arguments: limit + `"x-overflow":"reject-publish-dlx"`, refuses: true, letters: letters()},
		{name: "drop-head", arguments: limit + `"x-overflow":"drop-head"`, letters: letters()},
		{name: "ttl", arguments: `"x-message-ttl":1500`, letters: letters()},
		{name: policedQueue, refuses: true, letters: letters()},
		{name: scratchQueue},
		{name: "exclusive", owner: owner(oneChannel, "owner", random.IntN(2) == 0)},
		{name: "mqtt-subscription-sensorqos0", owner: owner(byMQTT, "sensor", false)},
		{name: "mqtt-subscription-meterqos1", owner: owner(byMQTT, "meter", true)},
	} {
		q.key = Pick(random, trackedKeys)
		if q.refuses {
			q.key = trackedKeys[0] // so that most messages of the other key are confirmed
		}
		q.consumers = 1
		if q.owner == nil && random.IntN(4) == 0 {
			q.consumers = 2
		}
		if random.IntN(3) > 0 {
			a.add(q)
		}
	}
}

// add creates a queue and its binding.
func (a *accounting) add(q *trackedQueue) {
	a.queues = append(a.queues, q)
	if q.letters != nil {
		q.letters.name = "letters-of-" + q.name
		a.declare(q.letters)
	}
	if q.owner == nil {
		a.declare(q)
		return
	}
	v := a.lastReader(q)
	v.name = "the creator"
	v.isLast = false
	a.world.Must("create "+q.name, v.run(context.Background(), v.createOwnQueue))
}

// startClients starts the publishers, the consumers of the shared queues, and the owners of the others.
func (a *accounting) startClients() (stop func()) {
	var stops []func()
	for i := range 2 {
		stops = append(stops, a.repeat(fmt.Sprint("publisher ", i), func(ctx context.Context, v *trackedVisit) {
			v.protocol = Pick(v.random, slices.Sorted(maps.Keys(trackedPublishers)))
			v.login = publisherLogin
			v.departure = Pick(v.random, []departure{byClosing, byClosing, byDropping})
			v.readLag = 0
			v.maybeNameSession(fmt.Sprint("publisher ", i))
			_ = v.run(ctx, v.publish) // the ledger has the result
		}))
	}
	for _, q := range a.queues {
		for range q.consumers {
			name := fmt.Sprint("consumer ", len(stops))
			stops = append(stops, a.repeat(name, func(ctx context.Context, v *trackedVisit) {
				v.queue = q
				if q.owner != nil {
					v.clientStyle = *q.owner
				} else {
					v.protocol = Pick(v.random, []string{oneChannel, oneChannel, byGet, byAMQP10, bySTOMP})
					v.maybeNameSession(name)
				}
				_ = v.run(ctx, v.consume) // likewise
			}))
		}
	}
	return inTurn(stops...)
}

// maybeNameSession gives every fourth visit a session, which a later visit in the same style may resume.
func (v *trackedVisit) maybeNameSession(client string) {
	if v.random.IntN(4) == 0 {
		v.session = fmt.Sprint(client, " ", v.protocol, " ", v.acknowledges)
		v.sessionSeconds = 3
	}
}

// repeat calls visit for one short-lived connection after the other.
func (a *accounting) repeat(client string, visit func(context.Context, *trackedVisit)) (stop func()) {
	pauses := a.world.Random(client)
	return runUntilStopped(a.world, func(ctx context.Context) {
		for i := 0; task.Sleep(ctx, Between(pauses, 0, time.Second)); i++ {
			name := fmt.Sprint(client, ".", i)
			random := a.world.Random(name)
			visit(ctx, &trackedVisit{
				clientStyle: clientStyle{acknowledges: random.IntN(2) == 0},
				ledger:      a.copyLedger,
				random:      random,
				name:        name,
				login:       *a.consumerLogin.Load(),
				node:        Pick(random, a.nodes),
				readLag:     Pick(random, []time.Duration{0, 0, 20 * time.Millisecond, 100 * time.Millisecond}),
				timeout:     Between(random, 0, 3*time.Second),
				departure:   Pick(random, []departure{byDropping, byClosing, byCancelling, byClosingChannel}),
			})
		}
	})
}

// startStalls cuts the standby off again and again, so that confirms and deliveries wait for it.
func (a *accounting) startStalls() (stop func()) {
	if a.pair == nil {
		return nothing
	}
	random := a.world.Random("stalls")
	return runUntilStopped(a.world, func(ctx context.Context) {
		for task.Sleep(ctx, Between(random, time.Second, 4*time.Second)) {
			heal := a.pair.cutLink()
			task.Sleep(ctx, Between(random, 0, 3*time.Second))
			heal()
		}
	})
}

// lastReader returns a patient consumer for a queue.
func (a *accounting) lastReader(q *trackedQueue) *trackedVisit {
	name := "the last reader"
	v := &trackedVisit{ledger: a.copyLedger, random: a.world.Random(name), name: name, login: *a.consumerLogin.Load(), node: a.nodes[0]}
	v.clientStyle = *cmp.Or(q.owner, &clientStyle{protocol: oneChannel, acknowledges: true})
	v.queue = q
	v.timeout = 2 * Timeout
	v.departure = byDropping
	v.isLast = true
	return v
}

// readTheRest consumes from every queue until all are empty.
func (a *accounting) readTheRest() {
	time.Sleep(4 * time.Second) // the nodes finish reading the publishers' sockets, and the short sessions expire
	var stops []func()
	for _, q := range a.queues {
		for _, source := range []*trackedQueue{q, q.letters} {
			if source == nil {
				continue
			}
			stops = append(stops, runUntilStopped(a.world, func(ctx context.Context) {
				for again := true; again; again = task.Sleep(ctx, 5*time.Second) {
					v := a.lastReader(source)
					_ = v.run(ctx, v.consume) // an error shows as a queue that is not empty
				}
			}))
		}
	}
	defer inTurn(stops...)()
	a.world.Await("all queues are empty", func() error {
		var queues []struct {
			Name     string `json:"name"`
			Messages int    `json:"messages"`
		}
		err := a.world.Operator.Call(a.nodes[0], http.MethodGet, "/api/queues", nil, &queues)
		for _, q := range queues {
			if q.Messages > 0 {
				return fmt.Errorf("%s has %d messages", q.Name, q.Messages)
			}
		}
		return err
	})
}
