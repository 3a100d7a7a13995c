package coretest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// TB is what a Driver needs of a test; *testing.T and *rapid.T have it.
type TB interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// Driver feeds a machine with entries.
type Driver struct {
	t       TB
	Machine *core.Machine
	replica *core.Machine
	standby *Standby
	rows    map[string][]byte
	entries map[uint64][]byte // the log

	Index uint64 // Raft index of the last entry
	Data  []byte // the last entry
	Stamp int64  // of the next entry, Unix ms

	LastSession uint64 // id of the newest session

	Steps []*core.Step // the trace steps of the last entry

	shared uint64 // up to this index, the replica and the driver have the same Raft indexes

	// Audit, if set, checks each state machine's invariants after every entry.
	Audit func(*core.Machine) error

	// Watch, if set, is called before every entry with the effects that Machine will fill. The
	// function that it returns is called after the entry.
	Watch func(*core.Effects) (applied func())

	// Interrupt, if it is set, is called before every entry of a script.
	Interrupt func()

	// RequestsTopology makes Batch wrap each change of a fragmented vhost's queues, exchanges or
	// bindings in an entry.TopologyRequest, as a node would.
	RequestsTopology bool

	carried []entry.Command // the commands of the script's last pull-accept

	homes map[uint64]home // where each session is attached
	make  func(group uint64) *core.Machine
}

type home struct{ node, epoch uint64 }

// New returns a Driver with an empty state machine at the newest feature level. Every entry is also
// applied to a replica and a standby, which must agree with it.
func New(t TB) *Driver { return NewOf(t, core.New) }

// NewOf is New with a custom constructor for the state machines.
func NewOf(t TB, make func(group uint64) *core.Machine) *Driver {
	d := begin(t, make)
	d.Control(&entry.LevelRaise{Level: entry.Level})
	return d
}

// NewReleased returns a Driver whose state machine behaves like the first release until its feature
// level is raised.
func NewReleased(t TB) *Driver { return begin(t, core.New) }

func begin(t TB, make func(group uint64) *core.Machine) *Driver {
	return &Driver{
		t:       t,
		Machine: make(1),
		replica: make(1),
		standby: newStandby(t, make),
		rows:    map[string][]byte{},
		entries: map[uint64][]byte{},
		Stamp:   1000,
		homes:   map[uint64]home{},
		make:    make,
	}
}

// Entry frames batches as one entry.
func Entry(stamp int64, batches ...entry.Batch) []byte {
	return appendBatches(entry.AppendHeader(nil, stamp), batches...)
}

func appendBatches(data []byte, batches ...entry.Batch) []byte {
	for _, b := range batches {
		data = entry.AppendBatch(data, b.Node, b.Incarnation, b.Seq, b.Commands)
	}
	return data
}

// Control applies control commands as one entry.
func (d *Driver) Control(cmds ...entry.Command) []core.Effect {
	return d.Apply(Entry(d.Stamp, entry.Batch{Commands: encode(cmds)}))
}

// Batch applies commands as the next batch of a registered node.
func (d *Driver) Batch(node uint64, cmds ...entry.Command) []core.Effect {
	return d.Apply(Entry(d.Stamp, d.nextBatch(node, cmds)))
}

// Relaxed is Batch for a relaxed entry.
func (d *Driver) Relaxed(node uint64, cmds ...entry.Command) []core.Effect {
	return d.Apply(appendBatches(entry.AppendRelaxedHeader(nil, d.Stamp), d.nextBatch(node, cmds)))
}

func (d *Driver) nextBatch(node uint64, cmds []entry.Command) entry.Batch {
	incarnation, _, seq := d.Machine.Incarnation(node)
	return entry.Batch{Node: node, Incarnation: incarnation, Seq: seq + 1, Commands: encode(d.requested(cmds))}
}

func encode(cmds []entry.Command) []byte {
	var b []byte
	for _, c := range cmds {
		b = entry.Append(b, c)
	}
	return b
}

// Apply applies an entry, checks the state machine's guarantees, and returns all effects.
func (d *Driver) Apply(data []byte) []core.Effect {
	d.t.Helper()
	d.Index++
	d.Data = data
	d.entries[d.Index] = data
	fx := core.Effects{}
	if d.Watch != nil {
		defer d.Watch(&fx)()
	}
	steps := d.Machine.Work().Steps
	replicaSteps := d.replica.Work().Steps
	if err := d.Machine.Apply(d.Index, data, &fx); err != nil {
		d.t.Fatal(err)
	}
	if told := slices.ContainsFunc(fx.List, func(e core.Effect) bool { return e.Kind == core.EffectLink }); told != fx.Linked {
		d.t.Fatalf("entry %d: that an effect is about the link is said to be %v", d.Index, fx.Linked)
	}
	d.note(fx.List)
	d.Steps = fx.Steps
	other := d.applyFeeding(data, &fx)
	if got, want := d.replica.Work().Steps-replicaSteps, d.Machine.Work().Steps-steps; got != want {
		d.t.Fatalf("entry %d: %d steps of work, and %d on the replica", d.Index, want, got)
	}
	d.check()
	d.sameKept("replica", d.replica)
	d.compare(gatheredBy(other.Node, fx.List), other.List)
	if told := toldBy(other.Node, fx.Steps); fx.StepsOver+other.StepsOver == 0 &&
		!slices.EqualFunc(told, other.Steps, func(x, y *core.Step) bool { return *x == *y }) {
		d.t.Fatalf("entry %d: the replica tells of %d steps, not %d", d.Index, len(other.Steps), len(told))
	}
	if d.standby.Machine.Link().Role == core.RoleStandby {
		d.standby.Follow(data, d.Machine.Fingerprint())
		d.sameKept("standby", d.standby.Machine)
		d.audit("standby", d.standby.Machine)
	}
	return fx.List
}

// replicaAhead is the offset of the replica's Raft indexes from the driver's.
const replicaAhead = 1000

// compare checks that the replica produced the same effects in the same order, and has the same
// next deadline, even if only the driver's state machine was restarted.
func (d *Driver) compare(effects, others []core.Effect) {
	d.t.Helper()
	if len(effects) != len(others) {
		d.t.Fatalf("entry %d: %d effects, and %d on the replica", d.Index, len(effects), len(others))
	}
	for i := range others {
		e := others[i]
		if e.Content = d.movedContent(e.Content); !reflect.DeepEqual(effects[i], e) {
			d.t.Fatalf("entry %d: effect %d is\n%+v and on the replica\n%+v", d.Index, i, effects[i], e)
		}
	}
	if got, want := d.Machine.NextDeadline(), d.replica.NextDeadline(); got != want {
		d.t.Fatalf("entry %d: the next deadline is %d, and %d on the replica", d.Index, got, want)
	}
	d.audit("machine", d.Machine)
	d.audit("replica", d.replica)
}

// sameKept checks that another state machine reported the same changes to streams.
func (d *Driver) sameKept(which string, other *core.Machine) {
	d.t.Helper()
	got, want := other.Kept(), d.Machine.Kept()
	if len(got) != len(want) {
		d.t.Fatalf("entry %d: %d changes of streams, and %d on the %s", d.Index, len(want), len(got), which)
	}
	for i := range got {
		if a, b := keptText(&got[i]), keptText(&want[i]); a != b || string(got[i].Record) != string(want[i].Record) {
			d.t.Fatalf("entry %d: %s, and on the %s %s", d.Index, b, which, a)
		}
	}
}

// gatheredBy returns the effects that a node collects: those of its sessions, the refusals of its
// attaches, and those for all nodes.
func gatheredBy(node uint64, all []core.Effect) []core.Effect {
	return slices.DeleteFunc(slices.Clone(all), func(e core.Effect) bool {
		return node != 0 && isForOneNode(&e) && e.Node != node
	})
}

func isForOneNode(e *core.Effect) bool {
	return e.Session != 0 || e.Command == entry.KindAttach || e.Kind == core.EffectTopology || e.Kind == core.EffectSynced
}

// toldBy returns the events of traced messages that a node reports.
func toldBy(node uint64, all []*core.Step) []*core.Step {
	return slices.DeleteFunc(slices.Clone(all), func(x *core.Step) bool { return node != 0 && x.Node != node })
}

func (d *Driver) movedContent(c core.Content) core.Content {
	c.Loc = d.moved(c.Loc)
	c.Parts = slices.Clone(c.Parts)
	for k := range c.Parts {
		c.Parts[k].Loc = d.moved(c.Parts[k].Loc)
	}
	return c
}

// moved translates a location in the replica's log to the driver's log.
func (d *Driver) moved(loc message.Loc) message.Loc {
	if loc.Index() <= d.shared {
		return loc
	}
	return message.NewLoc(loc.Index()-replicaAhead, loc.Offset())
}

func (d *Driver) audit(which string, m *core.Machine) {
	d.t.Helper()
	if d.Audit == nil {
		return
	}
	if err := d.Audit(m); err != nil {
		d.t.Fatalf("entry %d: the %s: %v", d.Index, which, err)
	}
}

// note tracks from the effects where sessions are attached, and checks that a new registration
// restarts its node's batch sequence.
func (d *Driver) note(effects []core.Effect) {
	d.t.Helper()
	for i := range effects {
		if e := effects[i].NodeChange(); effects[i].Kind == core.EffectNode && e.Incarnation != 0 {
			if incarnation, nonce, seq := d.Machine.Incarnation(e.Node); incarnation < e.Incarnation ||
				(incarnation == e.Incarnation && nonce != 0 && seq != 0) {
				d.t.Fatalf("entry %d: node %d has registered anew, and its next batch is %d of incarnation %d",
					d.Index, e.Node, seq+1, incarnation)
			}
		}
		if e := effects[i].Attached(); effects[i].Kind == core.EffectAttached {
			d.LastSession = e.Session
			d.homes[e.Session] = home{node: e.Node, epoch: e.Epoch}
		}
	}
}

func (d *Driver) check() {
	d.t.Helper()
	want := d.Machine.Recompute()
	if got := d.Machine.Fingerprint(); got != want {
		d.t.Fatalf("entry %d: fingerprint %x is kept up wrongly, it is %x", d.Index, got, want)
	}
	if got := d.replica.Fingerprint(); got != want {
		d.t.Fatalf("entry %d: the replica's fingerprint is %x, not %x", d.Index, got, want)
	}
}

// Checkpoint writes the rows that changed.
func (d *Driver) Checkpoint() (puts, dels int) {
	return d.CheckpointSome(d.Machine.Changed())
}

// CheckpointSome writes the rows of n changed objects. The rows are consistent only after the next
// Checkpoint.
func (d *Driver) CheckpointSome(n int) (puts, dels int) {
	d.Machine.CheckpointSome(n,
		func(k, v []byte) {
			d.rows[string(k)] = slices.Clone(v)
			puts++
		},
		func(k []byte) {
			delete(d.rows, string(k))
			dels++
		})
	return puts, dels
}

// Loaded returns a machine made from the rows of all checkpoints so far.
func (d *Driver) Loaded() *core.Machine {
	d.t.Helper()
	m := d.make(1)
	for _, k := range slices.Sorted(maps.Keys(d.rows)) {
		if err := m.Load([]byte(k), d.rows[k]); err != nil {
			d.t.Fatal(err)
		}
	}
	if err := m.Loaded(); err != nil {
		d.t.Fatal(err)
	}
	if got, want := m.Fingerprint(), d.Machine.Fingerprint(); got != want {
		d.t.Fatalf("entry %d: the loaded machine's fingerprint is %x, not %x", d.Index, got, want)
	}
	if got, want := sizes(m), sizes(d.Machine); got != want {
		d.t.Fatalf("entry %d: the loaded machine counts\n%sand not\n%s", d.Index, got, want)
	}
	return m
}

// sizes prints each queue's message counts and bytes, which loading must rebuild.
func sizes(m *core.Machine) string {
	var out strings.Builder
	for _, v := range m.Vhosts() {
		for _, q := range Queues(&m.View, v.Name) {
			fmt.Fprintf(&out, "%s: %d ready in %d bytes, %d unacknowledged in %d\n",
				q.Name, q.Ready, q.ReadyBytes, q.Unacknowledged, q.UnacknowledgedBytes)
		}
	}
	return out.String()
}

// Restart replaces the state machine by one loaded from its rows. The replica is not restarted.
func (d *Driver) Restart() {
	d.t.Helper()
	d.Checkpoint()
	before := d.Machine
	d.Machine = d.Loaded()
	_, was := before.Live(0, 1<<40)
	if _, is := d.Machine.Live(0, 1<<40); was != is {
		d.t.Fatalf("%d bytes of content were live before the restart, %d after it", was, is)
	}
	d.checkRowContents(before)
}

// Standby returns the standby that replays every entry of the driver until it is promoted.
func (d *Driver) Standby() *Standby { return d.standby }

// Promote promotes the standby, and makes it the driver's state machine.
func (d *Driver) Promote() {
	d.t.Helper()
	d.standby.Own(&entry.LinkPromote{Generation: entry.Generation{Number: 1, Cluster: StandbyCluster}})
	d.Machine = d.standby.Machine
	d.Index = d.standby.Index
	d.shared = d.standby.Index
	d.rows = map[string][]byte{}
	d.entries = d.standby.entries
	d.Checkpoint()
	d.replica = d.Loaded()
	d.checkRowContents(d.replica)
	d.check()
	d.audit("promoted machine", d.Machine)
}

// Rewound returns d's group as it would be after a rewind: a standby of d's current standby, which
// is about to be promoted to generation g. It has d's state without the local rows, and expects the
// promotion as its next entry.
func (d *Driver) Rewound(g entry.Generation) *Standby {
	d.t.Helper()
	d.Checkpoint()
	s := &Standby{t: d.t, Machine: d.make(1), Index: 11, ownLog: &ownLog{map[uint64][]byte{}}}
	for _, k := range slices.Sorted(maps.Keys(d.rows)) {
		if core.LocalRow([]byte(k)) {
			continue
		}
		if err := s.Machine.Load([]byte(k), d.rows[k]); err != nil {
			d.t.Fatal(err)
		}
	}
	if err := s.Machine.Loaded(); err != nil {
		d.t.Fatal(err)
	}
	s.Own(&entry.LinkAttach{Cluster: RewoundCluster, Source: StandbyCluster, Generation: g, Rewound: true,
		Position: entry.Position{Index: d.standby.Index, Term: 1, Hash: 7}, Fingerprint: d.Machine.Fingerprint()})
	return s
}

// Live is how many references there are to content in the log.
func (d *Driver) Live() int {
	n, _ := d.Machine.Live(0, 1<<40)
	return n
}

// Rows returns the number of stored rows.
func (d *Driver) Rows() int { return len(d.rows) }
