package simulation

import (
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

// memoryLoss is the time for which the memory class may keep a confirmed message unsynced.
const memoryLoss = 100 * time.Millisecond

// placementRule is an entry of the global parameter "placement".
type placementRule struct {
	Vhosts   string `json:"vhosts,omitempty"`
	Groups   int    `json:"groups,omitempty"`
	Replicas int    `json:"replicas,omitempty"`
	Sync     string `json:"sync,omitempty"`
}

// setRule returns the command that adds a rule to those that the site has, or replaces one.
func (s *Site) setRule(name string, rule placementRule) command {
	s.rules[name] = rule
	return request(http.MethodPut, "/api/global-parameters/placement", map[string]any{"value": maps.Clone(s.rules)})
}

// addVhost creates a vhost at the first site. A rule that is not zero applies to this vhost alone.
func addVhost(w *World, name string, rule placementRule, settings api.NewVhost) (vhost api.Vhost) {
	s := w.Sites[0]
	var commands []command
	if rule != (placementRule{}) {
		rule.Vhosts = "^" + name + "$"
		commands = append(commands, s.setRule(name, rule))
	}
	read := func(at *Node) error { return w.Operator.Get(at, "/api/vhosts/"+name, &vhost) }
	commands = append(commands, request(http.MethodPut, "/api/vhosts/"+name, settings), read)
	operate(w, w.Random("vhost "+name), "add the vhost "+name, anyNode(w), commands...)()
	s.vhosts = append(s.vhosts, name)
	return vhost
}

// lightOptions returns the options of a load that leaves processor time for other workloads. The
// seed chooses the nodes at which its clients begin, and their protocols.
func lightOptions(w *World, purpose string, queues ...load.Queue) load.Options {
	return load.Options{Queues: queues, Rate: 5, Window: 20, Bytes: 128, BothProtocols: true, Offset: w.Random(purpose).IntN(10)}
}

func queuesIn(w *World, vhost api.Vhost) *Traffic {
	return startTrafficIn(w, vhost, lightOptions(w, "clients of "+vhost.Name, QueueOptions().Queues...))
}

// PlainQueues is QueuesByBothProtocols at a lower rate, in a vhost of its own.
func PlainQueues(w *World) Clients {
	return queuesIn(w, addVhost(w, "plain", placementRule{}, api.NewVhost{}))
}

// MemoryQueues is PlainQueues in the memory class.
func MemoryQueues(w *World) Clients {
	return queuesIn(w, addVhost(w, "memory", placementRule{Sync: "memory"}, api.NewVhost{}))
}

// ConfirmedQueues is PlainQueues in the confirmed class.
func ConfirmedQueues(w *World) Clients {
	return queuesIn(w, addVhost(w, "confirmed", placementRule{Sync: "confirmed"}, api.NewVhost{}))
}

// defersSyncs reports whether a replica of a class may lose entries that it has acknowledged.
func defersSyncs(class string) bool {
	return class == string(placement.Memory) || class == string(placement.Confirmed)
}

// SingleQueues is PlainQueues in the single class.
func SingleQueues(w *World) Clients {
	return queuesIn(w, addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}))
}

// FragmentedQueues is PlainQueues in two or three fragments.
func FragmentedQueues(w *World) Clients {
	fragments := 2 + w.Random("fragments").IntN(2)
	return queuesIn(w, addVhost(w, "fragmented", placementRule{Groups: fragments}, api.NewVhost{Fragments: &fragments}))
}

// DeadLettersAndTransactions is the workload of operations that must be atomic: transactions on two
// queues, and messages that are rejected or reach their delivery limit.
func DeadLettersAndTransactions(w *World) Clients {
	queues, rules := load.Mixture("queue")
	chosen := []string{"picky-queue", "tx-a-queue", "tx-b-queue", rules.DeadLetters}
	queues = slices.DeleteFunc(queues, func(q load.Queue) bool { return !slices.Contains(chosen, q.Name) })
	for i := range queues {
		queues[i].TransactionPace = 500 * time.Millisecond
	}
	o := lightOptions(w, "clients of transactions", queues...)
	o.Rules = rules
	return startTrafficIn(w, addVhost(w, "atomic", placementRule{}, api.NewVhost{}), o)
}

// applyLimitsOfVhost exempts the history from the guarantees that docs/guarantees.md does not give
// for the vhost's class or for fragments, and excuses the losses that a promotion has reported.
func (t *Traffic) applyLimitsOfVhost() {
	if t.vhost.Fragments > 0 && len(t.History.Consumers) > 1 { // a consumer may have changed its fragment
		t.History.WaiveOrder("consumed")
	}
	for _, loss := range t.world.losses {
		t.loseWrites(loss.from, loss.until)
	}
	if !defersSyncs(t.vhost.Class) {
		return
	}
	lose := t.loseWrites
	if t.vhost.Class == string(placement.Confirmed) {
		lose = t.loseAcknowledgements
	}
	for _, s := range t.world.Sites {
		for i, at := range s.reboots {
			if s.founders == 1 || (i > 0 && at.Sub(s.reboots[i-1]) <= memoryLoss) {
				lose(at.Add(-memoryLoss), at.Add(memoryLoss)) // replies may be under way
			}
		}
	}
}

// loseAcknowledgements excuses the loss of the acknowledgements that the broker applied between two
// times. Their messages may come again, but must be flagged.
func (t *Traffic) loseAcknowledgements(from, until time.Time) {
	began := time.Now().Add(-time.Duration(t.History.Now()))
	for _, c := range t.History.Consumers {
		for i, d := range c.Deliveries {
			if at := began.Add(time.Duration(d.Committed)); !at.Before(from) && !at.After(until) {
				c.Deliveries[i].Committed = 0
			}
		}
	}
}

// loseWrites excuses the loss of everything that the broker did between two times.
func (t *Traffic) loseWrites(from, until time.Time) {
	now := t.History.Now()
	t.History.LoseWrites(now-checker.Time(time.Since(from)), now-checker.Time(time.Since(until)))
}
