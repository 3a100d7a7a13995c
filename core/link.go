package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// A group's replication state is one local row: it is outside the fingerprint and is not replicated
// to a standby. The position advances atomically with the replayed entry, so each entry of the
// primary applies exactly once. In names, "source" is the primary.

// Role is a group's role in replication between clusters.
type Role uint8

// The roles. A promoted group behaves as a primary from then on, with a higher generation.
const (
	RolePrimary Role = iota
	RoleStandby
	RolePromoted
)

// String returns the role's name in the HTTP API.
func (r Role) String() string {
	return [...]string{"primary", "standby", "promoted"}[min(r, RolePromoted)]
}

// Fence says whether a group is draining or fenced because another cluster takes over. A standby
// also tracks its primary's Fence, because it must ignore the same entries.
type Fence struct {
	Switch   string // UUID of the switchover that drains or has fenced the group
	Drain    int64  // stamp (Unix ms) until which nothing is delivered, 0 for none
	Fenced   bool   // only node registrations and replication commands apply
	FencedAt uint64 // index of the fence in the primary's log
	Hosts    string // addresses that clients should use instead, separated by commas
	// By is the cluster that replaced this one in a failover; such a fence is permanent. It is zero
	// for a switchover.
	By entry.Generation
	// Cancelled is the last cancelled switchover. Its late commands are ignored.
	Cancelled string
}

// Holds reports whether deliveries and publishes are suspended.
func (f *Fence) Holds() bool { return f.Fenced || f.Drain != 0 }

// SwitchState is a standby's progress in a switchover.
type SwitchState uint8

// The states of a switchover.
const (
	SwitchNone      SwitchState = iota
	SwitchAccepted              // the standby promotes itself once it has every fence
	SwitchCancelled             // the standby never promotes itself for this switchover
)

// Link is a group's replication state.
type Link struct {
	Role       Role
	Generation entry.Generation // of the last promotion or revival, or zero; a standby replays revivals
	// A standby's view of its primary. A promotion freezes these fields.
	Source           string // cluster UUID
	SourceGeneration entry.Generation
	Position         entry.Position // the last replayed entry
	Stamp            int64          // timestamp of the last replayed entry, set by the promotion; Unix ms
	Print            uint64         // the fingerprint at the promotion
	Diverged         uint64         // primary's index at which the states differed and replay stopped, or 0
	Rewound          bool           // the group was rewound, and replays the primary's promotion next
	SourceFence      Fence
	Switch           string
	SwitchState      SwitchState
	// Since is the index of the promotion in the group's own log. Earlier entries are replays.
	Since uint64

	Fence Fence // this cluster's own fence
	// Confirms says whether confirms wait for a standby, and ConfirmsFor is its cluster UUID.
	Confirms    entry.GateState
	ConfirmsFor string
	ConfirmsWhy string
	// Guard is the group's guard of automatic failover, and SourceGuard the one that a standby has
	// replayed.
	Guard, SourceGuard entry.Guard
}

// Waits reports whether the group's confirms wait for the standby, by automatic failover or by a mode.
func (l Link) Waits() bool {
	if l.Guard.On() {
		return l.Guard.Holds()
	}
	return l.Confirms == entry.GateUp
}

// linkRow holds the stored fields of Link.
type linkRow struct {
	Role             Role
	Generation       entry.Generation
	Source           string
	SourceGeneration entry.Generation
	Position         entry.Position
	Stamp            int64
	Print            uint64
	Diverged         uint64
	Rewound          bool
	SourceFence      Fence
	Switch           string
	SwitchState      SwitchState
	Since            uint64
	Fence            Fence
	Confirms         entry.GateState
	ConfirmsFor      string
	ConfirmsWhy      string
	failoverRow
}

type link struct {
	meta
	linkRow
}

func (*link) key(dst []byte) []byte { return codec.Key(dst, tableLink) }
func (l *linkRow) code(c *codec.Coder) {
	c.U8((*uint8)(&l.Role))
	codeGeneration(c, &l.Generation)
	c.Text(&l.Source)
	codeGeneration(c, &l.SourceGeneration)
	codePosition(c, &l.Position)
	c.I64(&l.Stamp)
	c.U64(&l.Print)
	c.U64(&l.Diverged)
	c.Bool(&l.Rewound)
	l.SourceFence.code(c)
	c.Text(&l.Switch)
	c.U8((*uint8)(&l.SwitchState))
	c.U64(&l.Since)
	l.Fence.code(c)
	c.U8((*uint8)(&l.Confirms))
	c.Text(&l.ConfirmsFor)
	c.Text(&l.ConfirmsWhy)
	l.failoverRow.code(c)
}

func (f *Fence) code(c *codec.Coder) {
	c.Text(&f.Switch)
	c.I64(&f.Drain)
	c.Bool(&f.Fenced)
	c.U64(&f.FencedAt)
	c.Text(&f.Hosts)
	codeGeneration(c, &f.By)
	c.Text(&f.Cancelled)
}

func codeGeneration(c *codec.Coder, g *entry.Generation) {
	c.U64(&g.Number)
	c.Text(&g.Cluster)
}

func codePosition(c *codec.Coder, p *entry.Position) {
	c.U64(&p.Index)
	c.U64(&p.Term)
	c.U64(&p.Hash)
}

// LocalRow reports whether a checkpointed row is local to this cluster. Another cluster's initial
// snapshot leaves such rows out.
func LocalRow(key []byte) bool {
	return len(key) > 0 && (codec.Table(key[0]) == tableLocal || codec.Table(key[0]) == tableLink)
}

// Link returns the group's replication state.
func (m *View) Link() Link {
	l := &m.link.linkRow
	return Link{
		Role: l.Role, Generation: l.Generation, Source: l.Source, SourceGeneration: l.SourceGeneration,
		Position: l.Position, Stamp: l.Stamp, Print: l.Print, Diverged: l.Diverged,
		Rewound: l.Rewound, SourceFence: l.SourceFence, Switch: l.Switch, SwitchState: l.SwitchState,
		Since: l.Since, Fence: l.Fence, Confirms: l.Confirms, ConfirmsFor: l.ConfirmsFor,
		ConfirmsWhy: l.ConfirmsWhy, Guard: l.Guard, SourceGuard: l.SourceGuard,
	}
}

// EmptyFingerprint returns the fingerprint of a new Machine.
func EmptyFingerprint() uint64 { return New(0).Fingerprint() }

// Standing returns whether the group is a standby, the last replayed index of the primary's log,
// and Link.Since.
func (m *View) Standing() (standby bool, position, since uint64) {
	return m.link.Role == RoleStandby, m.link.Position.Index, m.link.Since
}

// mutedFence returns the fence for a standby's own entries, which may change only local rows.
func mutedFence() Fence { return Fence{Fenced: true} }

// passes reports whether a kind of command applies while the group is fenced.
func (m *Machine) passes(k entry.Kind) bool {
	switch {
	case m.replaying && m.fence == &m.muted: // the primary's promotion, replayed after a rewind
		return k == entry.KindLinkPromote
	case k >= entry.KindLinkAttach && k <= entry.KindLinkRevive, k == entry.KindClusterInit, k == entry.KindNodeAddress:
		return true
	case m.fence == &m.muted:
		return false
	}
	return k == entry.KindNodeUp || k == entry.KindNodeDown || k == entry.KindLeaderUp || k == entry.KindSyncPoint
}

// applyFenced is applyNext for a fenced group. It refuses attaches, and ignores other commands that
// do not pass.
func (m *Machine) applyFenced(b []byte) (rest []byte, err error) {
	m.begin()
	cmd, rest, err := m.decode(b)
	if err != nil {
		return nil, err
	}
	if m.passes(cmd.Kind()) {
		m.apply(cmd)
	} else if x, ok := cmd.(attaching); ok && m.fence != &m.muted {
		m.refuseAttach(x.Plain(), CodeConnectionForced, m.fence.Reason())
	}
	return rest, nil
}

// Reason returns the error text for the clients of a fenced group.
func (f *Fence) Reason() string {
	text := "this cluster has switched over to another one"
	if f.By.Number > 0 {
		text = "another cluster was promoted in this one's place"
	}
	if f.Hosts != "" {
		text += ": connect to " + f.Hosts
	}
	return text
}

// applyReplay applies an entry of the primary, if it is the next one, and advances the position.
// Its effects are for the primary's clients and are discarded. fx receives only trace steps.
func (m *Machine) applyReplay(index uint64, data []byte, fx *Effects) error {
	x, err := entry.ReadReplay(data)
	if err != nil {
		return m.failed(index, err)
	}
	if !m.continues(&x) {
		return nil
	}
	m.link.Position = x.Position
	m.touch(&m.link)
	if len(x.Inner) > 0 && !entry.IsReplay(x.Inner) {
		r, err := entry.ReadAt(data, len(data)-len(x.Inner))
		if err != nil {
			return m.failed(index, err)
		}
		m.replaying = true
		m.fence = &m.link.SourceFence
		if m.link.Rewound { // the primary was still a standby when it applied this entry
			m.fence = &m.muted
			r.Stamp = 0
		}
		m.nowhere.Node = ^uint64(0)
		m.nowhere.List = m.nowhere.List[:0]
		m.replayed = fx
		err = m.run(index, data, r, &m.nowhere)
		m.replaying = false
		m.replayed = nil
		if err != nil {
			return err
		}
	}
	m.settleRows()
	if x.Fingerprint != 0 && x.Fingerprint != m.fingerprint {
		m.link.Diverged = x.Position.Index
	}
	return nil
}

// continues reports whether a replay is the next entry: it is from the group's primary, has the
// next index, and its rolling hash follows from the position and its bytes.
func (m *Machine) continues(x *entry.Replay) bool {
	l := &m.link
	replays := l.Role == RoleStandby && l.Diverged == 0
	sameLog := x.Source == l.Source && x.Generation == l.SourceGeneration && x.Group == m.group
	return replays && sameLog && l.Position.Next(x.Position.Term, x.Inner) == x.Position
}

// applyLink applies a replication command, and returns false for any other. Replayed commands
// change only the standby's copies of its primary's state, such as SourceFence.
func (m *Machine) applyLink(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.LinkDrain:
		m.applyLinkDrain(x)
	case *entry.LinkFence:
		m.applyLinkFence(x)
	case *entry.LinkFenceCancel:
		m.applyLinkFenceCancel(x)
	case *entry.LinkFenced:
		m.applyLinkFenced(x)
	case *entry.LinkAttach:
		m.applyLinkAttach(x)
	case *entry.LinkAccept:
		m.applyLinkSwitch(x.Cluster, x.Switch, SwitchAccepted, x.Kind())
	case *entry.LinkCancel:
		m.applyLinkSwitch(x.Cluster, x.Switch, SwitchCancelled, x.Kind())
	case *entry.LinkPromote:
		m.applyLinkPromote(x)
	case *entry.LinkGate:
		m.applyLinkGate(x)
	case *entry.LinkGuard:
		m.applyLinkGuard(x)
	case *entry.LinkRegister:
		m.applyLinkRegister(x)
	case *entry.LinkRevive:
		m.applyLinkRevive(x)
	default:
		return false
	}
	return true
}

// ours reports whether a command is not a replay and names this cluster. Data groups do not know
// the cluster's UUID, and accept any.
func (m *Machine) ours(cluster string) bool {
	return !m.replaying && (m.local.ClusterID == "" || m.local.ClusterID == cluster)
}

// linked records a change of the replication state, and emits an EffectLink.
func (m *Machine) linked(cmd entry.Kind, text string) {
	m.touch(&m.link)
	m.fx.List = append(m.fx.List, Effect{Kind: EffectLink, Command: cmd, Text: text})
	m.fx.Linked = true
	m.fx.outdated = true
}

func (m *Machine) applyLinkAttach(x *entry.LinkAttach) {
	l := &m.link
	if !m.ours(x.Cluster) || l.Role != RolePrimary || m.fingerprint != x.Fingerprint {
		return
	}
	l.Role = RoleStandby
	l.Source = x.Source
	l.SourceGeneration = x.Generation
	l.Position = x.Position
	l.Rewound = x.Rewound
	m.fence = &m.muted
	m.linked(x.Kind(), "")
}

// applyLinkSwitch records a standby's progress in a switchover. A cancellation is final.
func (m *Machine) applyLinkSwitch(cluster, id string, state SwitchState, kind entry.Kind) {
	l := &m.link
	outdated := l.Switch == id && l.SwitchState >= state
	if !m.ours(cluster) || l.Role != RoleStandby || id == "" || outdated {
		return
	}
	l.Switch = id
	l.SwitchState = state
	m.linked(kind, "")
}

func (m *Machine) applyLinkGate(x *entry.LinkGate) {
	l := &m.link
	if !m.ours(x.Cluster) || l.Role == RoleStandby || l.Guard.On() {
		return
	}
	l.Confirms = x.State
	l.ConfirmsFor = x.Standby
	l.ConfirmsWhy = x.Text
	m.linked(x.Kind(), x.Text)
}

// mayFence reports whether a command that names cluster may set or lift the current fence.
func (m *Machine) mayFence(cluster string) bool {
	if m.replaying {
		return cluster == m.link.Source
	}
	return m.ours(cluster) && m.link.Role != RoleStandby
}

func (m *Machine) applyLinkDrain(x *entry.LinkDrain) {
	f := m.fence
	if !m.mayFence(x.Cluster) || f.Fenced || f.takenBack(x.Switch) {
		return
	}
	until := m.header.Stamp + min(max(x.Millis, 1), expiryMax)
	if f.Drain == 0 || until < f.Drain {
		f.Drain = until
	}
	f.Switch = x.Switch
	m.linked(x.Kind(), "")
}

func (m *Machine) applyLinkFence(x *entry.LinkFence) {
	f := m.fence
	if !m.mayFence(x.Cluster) || f.Fenced || f.takenBack(x.Switch) {
		return
	}
	*f = Fence{Switch: x.Switch, Fenced: true, Hosts: x.Hosts, FencedAt: m.sourceIndex(), Cancelled: f.Cancelled}
	m.linked(x.Kind(), f.Reason())
}

// sourceIndex returns the current entry's index in the log of the cluster that wrote it.
func (m *Machine) sourceIndex() uint64 {
	if m.replaying {
		return m.link.Position.Index
	}
	return m.index
}

// takenBack reports whether a switchover was cancelled. Its drain, fence and cancel commands come
// from several nodes, in any order.
func (f *Fence) takenBack(id string) bool { return id != "" && f.Cancelled == id }

func (m *Machine) applyLinkFenceCancel(x *entry.LinkFenceCancel) {
	f := m.fence
	if !m.mayFence(x.Cluster) || f.takenBack(x.Switch) {
		return
	}
	f.Cancelled = x.Switch
	m.fx.outdated = true
	if f.Switch != x.Switch || f.By.Number > 0 {
		m.touch(&m.link)
		return
	}
	if f.Fenced { // the fence closed the connections, but ignored their Detach commands
		m.passOverGroup(passFenceCancelled, 0)
	}
	m.liftFence(f)
	m.linked(x.Kind(), "")
}

func (m *Machine) applyLinkFenced(x *entry.LinkFenced) {
	f := m.fence
	if !m.mayFence(x.Cluster) || !x.Generation.Over(m.ownGeneration()) || !x.Generation.Over(f.By) {
		return
	}
	*f = Fence{Fenced: true, Hosts: x.Hosts, FencedAt: m.sourceIndex(), By: x.Generation}
	m.linked(x.Kind(), f.Reason())
}

// ownGeneration returns the generation of the cluster that wrote the current entry.
func (m *Machine) ownGeneration() entry.Generation {
	if m.replaying && !m.link.Generation.Over(m.link.SourceGeneration) {
		return m.link.SourceGeneration
	}
	return m.link.Generation
}

// liftFence resumes deliveries.
func (m *Machine) liftFence(f *Fence) {
	*f = Fence{Cancelled: f.Cancelled}
	m.fx.outdated = true
	m.touch(&m.link)
	m.passOverGroup(passWake, 0)
}

// drained ends a drain that has timed out.
func (m *Machine) drained() {
	if f := m.fence; f.Drain != 0 && !f.Fenced && f.Drain <= m.header.Stamp {
		m.liftFence(f)
		m.serve()
	}
}
