package fragments

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var seeds = flag.Int("seeds", 12, "random histories")

const vhost, vhostID = "v", "id"

// machine is a group with one vhost and one session. The driver checks each entry against a replica
// and a standby.
type machine struct {
	*coretest.Driver
	ref entry.Ref
}

// newMachine returns a state machine with fragment i of n, or an ordinary vhost if n is 0. Each
// state machine sees itself as group 1.
func newMachine(t *testing.T, i, n int) *machine {
	m := &machine{Driver: coretest.New(t)}
	var create entry.Command = &entry.VhostCreate{ID: vhostID, Name: vhost}
	if n > 0 {
		ids := make([]uint64, n)
		for k := range ids {
			ids[(i+k)%n] = uint64(k + 1)
		}
		create = &entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: vhostID, Name: vhost}, Fragments: entry.FragmentsIn(ids...)}
	}
	m.Control(create, &entry.NodeUp{Node: 1, Nonce: 1})
	e := m.Batch(1, &entry.Attach{Vhost: vhost})[0]
	m.ref = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
	m.Batch(1, &entry.ChannelOpen{Ref: m.ref})
	return m
}

// do runs a command on the session, and returns the code of its refusal.
func (m *machine) do(cmd entry.Addressed) core.Code {
	*cmd.(interface{ Sender() *entry.Ref }).Sender() = m.ref
	for _, e := range m.Batch(1, cmd) {
		if e.Kind == core.EffectRefused {
			m.Batch(1, &entry.ChannelClose{Ref: m.ref}, &entry.ChannelOpen{Ref: m.ref})
			return e.Code
		}
	}
	return core.CodeOK
}

func (m *machine) request(cmd entry.Command) core.Effect {
	effects := m.Batch(1, &entry.TopologyRequest{VhostID: vhostID, Command: entry.Append(nil, cmd)})
	return effects[slices.IndexFunc(effects, func(e core.Effect) bool { return e.Kind == core.EffectTopology })]
}

func (m *machine) state() entry.Topology { return m.Machine.FragmentState(vhostID).Topology }

func (m *machine) topology() *topology {
	t := settingsOf(&m.Machine.View, vhost)
	t.Queues, t.Exchanges, t.Bindings = coretest.Queues(&m.Machine.View, vhost),
		coretest.Exchanges(&m.Machine.View, vhost), coretest.Bindings(&m.Machine.View, vhost)
	return &t
}

// String describes the topology.
func (m *machine) String() string {
	t := m.topology()
	lines := []string{fmt.Sprint(t.Limits, t.Policies)}
	for _, q := range t.Queues {
		lines = append(lines, fmt.Sprint("queue ", q.Name, q.Durable, q.Arguments, q.Paused, q.Policy, " ", q.OperatorPolicy))
	}
	for _, x := range t.Exchanges {
		lines = append(lines, fmt.Sprint("exchange ", x.Name, " ", x.Type, x.AutoDelete, x.Arguments, x.Policy))
	}
	for _, b := range t.Bindings {
		lines = append(lines, fmt.Sprint("binding ", b))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// follow brings m's topology one step closer to that of source, as Service.advance does, and
// applies at most limit commands.
func (m *machine) follow(source *machine, limit int) (commands []byte) {
	have, want := m.state(), source.state()
	if want.Step != 0 || have == want || have.Version > want.Version {
		return nil
	}
	if have.Step == 0 {
		commands = source.Machine.TopologyChanges(vhostID, have.Version, limit, batchBytes)
	}
	if commands == nil {
		steps := plan(vhostID, m.topology(), source.topology(), have, want.Version)
		for i := range steps[:min(limit, len(steps))] {
			commands = entry.Append(commands, &steps[i])
		}
	}
	m.Apply(coretest.Entry(m.Stamp, entry.Batch{Commands: commands}))
	return commands
}

func table(key string, value any) []byte {
	return message.AppendTable(nil, message.Table{{Key: key, Value: value}})
}

func randomChange(r *rand.Rand) entry.Command {
	queue := fmt.Sprint("q", r.IntN(4))
	exchange := fmt.Sprint("x", r.IntN(3))
	other := fmt.Sprint("x", r.IntN(3))
	toQueue := entry.Binding{Source: exchange, Destination: queue, Key: fmt.Sprint(1 + r.IntN(2))}
	toExchange := entry.Binding{Source: exchange, Destination: other, Key: "1"}
	policy, operator := fmt.Sprint("p", r.IntN(2)), r.IntN(3) == 0
	declareQueue := &entry.QueueDeclare{
		Name:      queue,
		Durable:   r.IntN(4) > 0,
		Arguments: [][]byte{nil, nil, table("x-max-priority", int32(3))}[r.IntN(3)],
	}
	declareExchange := &entry.ExchangeDeclare{
		Name:       exchange,
		Type:       []string{"topic", "x-consistent-hash"}[r.IntN(2)],
		AutoDelete: r.IntN(2) == 0,
	}
	all := []entry.Command{
		declareQueue, declareQueue, declareQueue, declareExchange, declareExchange, declareExchange,
		&entry.QueueBind{Binding: toQueue}, &entry.QueueBind{Binding: toQueue},
		&entry.QueueBind{Binding: toQueue}, &entry.QueueUnbind{Binding: toQueue},
		&entry.ExchangeBind{Binding: toExchange}, &entry.ExchangeUnbind{Binding: toExchange},
		&entry.QueueDelete{Name: queue}, &entry.ExchangeDelete{Name: exchange, IfUnused: r.IntN(2) == 0},
		&entry.QueuePurge{Name: queue}, &entry.QueuePause{Name: queue, Paused: r.IntN(2) == 0},
		&entry.PolicySet{
			Vhost:      vhost,
			Name:       policy,
			Operator:   operator,
			Pattern:    queue,
			ApplyTo:    "all",
			Definition: table("max-length", int64(1000+r.IntN(2))),
		},
		&entry.PolicyDelete{Vhost: vhost, Name: policy, Operator: operator},
		&entry.VhostLimit{Vhost: vhost, MaxQueues: int64(2 + r.IntN(4)), Connections: -1},
	}
	return all[r.IntN(len(all))]
}

// Fragments must end with the same topology as an ordinary vhost that gets the same commands.
// Meanwhile they lag, restart and so forget their recent changes, are repaired halfway, copy from
// one another, and receive old changes again.
func TestFragmentsEndWithTheTopologyAndMessagesOfAnOrdinaryVhost(t *testing.T) {
	repairs := 0
	for seed := range uint64(*seeds) {
		r, model := rand.New(rand.NewPCG(seed, 0)), newMachine(t, 0, 0)
		all := []*machine{newMachine(t, 0, 3), newMachine(t, 1, 3), newMachine(t, 2, 3)}
		var sent [][]byte
		for round := range 6 {
			for range 25 {
				var got, want core.Code
				cmd := randomChange(r)
				if x, ok := cmd.(entry.Addressed); ok {
					got, want = all[0].request(cmd).Code, model.do(x)
				} else {
					all[0].Control(cmd)
					all[1].Control(cmd) // only the first fragment accepts it
					model.Control(cmd)
				}
				if got != want {
					t.Fatalf("seed %d: %+v has the code %d, and %d in an ordinary vhost", seed, cmd, got, want)
				}
				switch m := all[r.IntN(3)]; r.IntN(8) {
				case 0:
					m.Restart()
				case 1, 2:
					sent = append(sent, m.follow(all[r.IntN(3)], 1+r.IntN(4)))
				case 3:
					if len(sent) > 0 {
						m.Apply(coretest.Entry(m.Stamp, entry.Batch{Commands: sent[r.IntN(len(sent))]}))
					}
				}
			}
			for i, m := range all {
				for n := 0; m.state() != all[0].state(); n++ {
					m.follow(all[0], batchCommands)
					if n > repairRounds {
						t.Fatalf("seed %d: fragment %d does not catch up", seed, i)
					}
					repairs += int(min(m.state().Step, 1))
				}
				if m.String() != model.String() {
					t.Fatalf("seed %d, round %d: fragment %d has\n%s\nwant\n%s", seed, round, i, m, model)
				}
				for _, q := range model.topology().Queues {
					if has, _ := m.Machine.Queue(vhost, q.Name); has.Ready != q.Ready {
						t.Fatalf("seed %d, round %d: %s has %d messages in fragment %d, want %d",
							seed, round, q.Name, has.Ready, i, q.Ready)
					}
				}
				for k := range 12 {
					record := coretest.Record(fmt.Sprint("x", k%3), fmt.Sprint(k), nil, "")
					got, _ := m.Machine.Explain(vhost, record)
					if want, _ := all[0].Machine.Explain(vhost, record); !slices.Equal(slices.Sorted(slices.Values(got.Queues)),
						slices.Sorted(slices.Values(want.Queues))) {
						t.Fatalf("seed %d: fragment %d routes to %v, and the first to %v", seed, i, got.Queues, want.Queues)
					}
				}
			}
			for _, m := range append(all, model) { // the next round shows whether they are kept or dropped
				for k := range 4 {
					m.do(&entry.Publish{Record: coretest.Record("", fmt.Sprint("q", k), nil, "m")})
				}
			}
		}
	}
	if repairs == 0 {
		t.Error("no history needed a repair")
	}
}

func TestTheFirstFragmentRegainsItsLostTopology(t *testing.T) {
	first := newMachine(t, 0, 2)
	second := newMachine(t, 1, 2)
	restored := newMachine(t, 0, 2)
	first.request(&entry.QueueDeclare{Name: "q"})
	second.follow(first, 1)
	second.do(&entry.Publish{Record: coretest.Record("", "q", nil, "confirmed")})
	second.Restart()
	second.follow(restored, batchCommands)
	restored.follow(second, 1)
	if e := restored.request(&entry.QueueDeclare{Name: "early"}); e.Code != core.CodeConnectionForced {
		t.Errorf("a change during a repair: %+v", e)
	}
	restored.follow(second, 1)
	if q, _ := second.Machine.Queue(vhost, "q"); q.Ready != 1 || restored.state() != second.state() || restored.String() != first.String() {
		t.Errorf("%d messages are left, and the first fragment has\n%s", q.Ready, restored)
	}
}

func TestASessionCannotChangeOneFragment(t *testing.T) {
	for i := range 2 {
		if m := newMachine(t, i, 2); m.do(&entry.QueueDeclare{Name: "q"}) == core.CodeOK || len(m.topology().Queues) > 0 {
			t.Errorf("fragment %d has taken the declare", i)
		}
	}
}

func TestLengthLimitsAreDivided(t *testing.T) {
	for _, c := range []struct {
		argument string
		limit    int64
		want     []int
	}{
		{"x-max-length", 7, []int{3, 2, 2}},
		{"x-max-length", 2, []int{1, 1, 1}},
		{"x-max-length", 0, []int{0, 0, 0}},
		{"x-max-length-bytes", 12, []int{2, 2, 2}},
	} {
		all := []*machine{newMachine(t, 0, 3), newMachine(t, 1, 3), newMachine(t, 2, 3)}
		all[0].request(&entry.QueueDeclare{Name: "q", Arguments: table(c.argument, c.limit)})
		for i, m := range all {
			m.follow(all[0], 1)
			for range 8 {
				m.do(&entry.Publish{Record: coretest.Record("", "q", nil, "ab")})
			}
			if q, _ := m.Machine.Queue(vhost, "q"); q.Ready != c.want[i] {
				t.Errorf("%s %d: fragment %d has %d messages, want %d", c.argument, c.limit, i, q.Ready, c.want[i])
			}
		}
	}
}

// The policy is too much work for one entry, and the next change must wait for it.
func TestACopiedPolicyIsRolledOutInSlicesAcrossRestarts(t *testing.T) {
	first, second := newMachine(t, 0, 2), newMachine(t, 1, 2)
	var declares []entry.Command
	for i := range 100 {
		cmd := &entry.QueueDeclare{Name: fmt.Sprint("q", i), Arguments: table("padding", strings.Repeat("x", 25_000))}
		declares = append(declares, &entry.TopologyRequest{VhostID: vhostID, Command: entry.Append(nil, cmd)})
	}
	settle := func(m *machine) (sliced bool) {
		for m.Machine.FragmentState(vhostID).Busy {
			if m.Machine.FragmentState(vhostID).Changing {
				m.Restart()
				sliced = true
			}
			m.Stamp += 1000
			m.Control(&entry.Tick{})
		}
		return sliced
	}
	catchUp := func() (sliced bool) {
		for second.state() != first.state() {
			second.follow(first, batchCommands)
			sliced = settle(second) || sliced
		}
		return sliced
	}
	first.Batch(1, declares...)
	settle(first)
	catchUp()
	first.Control(&entry.PolicySet{Vhost: vhost, Name: "p", Pattern: ".*", ApplyTo: "all", Definition: table("max-length", int64(10))})
	first.Batch(1, &entry.TopologyRequest{VhostID: vhostID, Command: entry.Append(nil, &entry.QueueDeclare{Name: "later"})})
	if !settle(first) || !catchUp() {
		t.Error("the policy was not sliced")
	}
	if q, _ := second.Machine.Queue(vhost, "later"); q.Policy != "p" || first.String() != second.String() {
		t.Errorf("the fragments differ, or the later queue has the policy %q", q.Policy)
	}
}

func TestANodePrefersItsOwnFragmentsOnlyWhileTheyAreNotOverloaded(t *testing.T) {
	ids := []uint64{1, 2, 3, 4}
	spread, crowded := map[uint64]int{}, map[uint64]int{}
	for i := range uint64(400) {
		node := i%4 + 1
		group := choose(ids, spread, func(group uint64) bool { return group == node })
		spread[group]++
		if group != node {
			t.Fatalf("client %d of node %d got group %d", i, node, group)
		}
		crowded[choose(ids, crowded, func(group uint64) bool { return group == 3 })]++
	}
	for _, id := range ids {
		if n := crowded[id]; n < 95 || n > 112 || (id == 3 && n <= 100) {
			t.Errorf("the clients of one node are spread as %v", crowded)
		}
	}
}
