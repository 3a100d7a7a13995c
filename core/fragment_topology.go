package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// Fragment 0 carries out each change of topology and gives it a version. Nodes copy the changes to
// the other fragments. Both run the ordinary command on a stand-in for a channel.

// EffectTopology answers the TopologyProbe or TopologyRequest with number Request of node Node. Tag
// is the fragment's topology version afterwards.
//
// For a probe, Code is CodeChannelError if the channel is not open, and Active says that the
// command would change nothing. For a request, Code and Text are the refusal, if any, and Count is
// 1 if it has created a queue.
const EffectTopology EffectKind = 129

// A fragment remembers its latest changes of topology up to these sizes. A fragment that has missed
// older ones is repaired by comparing the topologies.
const (
	journalChanges = 1024
	journalBytes   = 1 << 20
)

// journal is a cache of a fragment's latest changes, oldest first and without gaps. It is not
// replicated state.
type journal struct {
	changes []journaled
	bytes   int
}

type journaled struct {
	from    uint64
	command []byte // a TopologyCopy
}

func (j *journal) add(x *entry.TopologyCopy) {
	if x.From.Step != 0 || x.To.Step != 0 {
		*j = journal{}
		return
	}
	command := entry.Append(nil, x)
	j.changes = append(j.changes, journaled{x.From.Version, command})
	j.bytes += len(command)
	for len(j.changes) > journalChanges || (j.bytes > journalBytes && len(j.changes) > 1) {
		j.bytes -= len(j.changes[0].command)
		j.changes[0], j.changes = journaled{}, j.changes[1:]
	}
}

// standIn is a channel without a client, on which a fragment runs a change of topology. It receives
// the result.
type standIn struct {
	channel *channel // nil unless a change is running
	copying bool     // fragment 0 has accepted the change, so limits and events do not apply
	result  Effect
}

// ChangesTopology reports whether a client's command must be carried out in all fragments.
func ChangesTopology(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		return !x.Passive
	case *entry.QueueDeclare:
		return !x.Passive
	case *entry.ExchangeDelete, *entry.ExchangeBind, *entry.ExchangeUnbind,
		*entry.QueueDelete, *entry.QueuePurge, *entry.QueuePause, *entry.QueueBind, *entry.QueueUnbind:
		return true
	}
	return false
}

// applyToFragment applies a command about fragments, and returns false for any other. It also
// refuses a session's own change of a fragment, which would make the fragments differ.
func (m *Machine) applyToFragment(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.FragmentCreate:
		m.applyVhostCreate(&x.VhostCreate, x.Fragments)
		m.refreshModes(entry.KindVhostCreate)
	case *entry.TopologyProbe:
		m.applyTopologyProbe(x)
	case *entry.TopologyRequest:
		m.applyTopologyRequest(x)
	case *entry.TopologyCopy:
		m.applyTopologyCopy(x)
	case *entry.TopologyReply:
		m.applyTopologyReply(x)
	default:
		if !ChangesTopology(cmd) {
			return false
		}
		h := m.channelOf(senderOf(cmd))
		if h == nil || !h.session.vhost.fragmented() {
			return false
		}
		m.refuse(h, cmd.Kind(), CodeInternalError, "the topology of a fragmented vhost cannot be changed in one fragment")
	}
	return true
}

func senderOf(cmd entry.Command) *entry.Ref { return cmd.(interface{ Sender() *entry.Ref }).Sender() }

// fragmentByID returns this group's fragment of a vhost, or nil.
func (m *View) fragmentByID(id string) *vhost {
	if v := m.vhostByID(id); v != nil && !v.Deleted && v.fragmented() {
		return v
	}
	return nil
}

func (m *Machine) answerTopology(e Effect, request uint64) {
	if e.Kind, e.Node, e.Request = EffectTopology, m.batch.Node, request; m.fx.collects(e.Node) {
		m.fx.List = append(m.fx.List, e)
	}
}

func (m *Machine) applyTopologyProbe(x *entry.TopologyProbe) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		m.answerTopology(Effect{Code: CodeChannelError}, x.Request)
		return
	}
	v := h.session.vhost
	cmd, _, err := entry.Next(x.Command)
	m.answerTopology(Effect{Tag: v.Topology.Version, Active: err == nil && v.Topology.Step == 0 && h.satisfied(&m.context, cmd)}, x.Request)
}

// satisfied reports whether a declare or bind would change nothing, because an equivalent object
// exists.
func (h *channel) satisfied(cx *context, cmd entry.Command) bool {
	v, code := h.session.vhost, CodeNotFound
	bound := func(x *entry.Binding, toQueue bool) bool {
		b, _, code, _ := h.prepareBinding(x, toQueue)
		return code == CodeOK && v.binding[b.identity] != nil
	}
	switch x := cmd.(type) {
	case *entry.QueueBind:
		return bound(&x.Binding, true)
	case *entry.ExchangeBind:
		return bound(&x.Binding, false)
	case *entry.ExchangeDeclare:
		if old := v.exchange[x.Name]; old != nil {
			cx.steps += len(old.Arguments)
			code, _ = v.checkExchangeDeclare(x, old)
		}
	case *entry.QueueDeclare:
		q := v.queueByName[x.Name]
		if q == nil || x.Passive {
			return q != nil
		}
		cx.steps += len(q.Arguments)
		v.giveType(x)
		if code, _ = q.checkDeclare(x, h.session); code == CodeOK {
			h.session.counters().QueuesDeclared++
		}
	}
	return code == CodeOK
}

func (m *Machine) applyTopologyReply(x *entry.TopologyReply) {
	if h := m.channelOf(&x.Ref); h != nil {
		if e := m.replyNamed(h, x.Command, false, x.Name, int(x.Messages), int(x.Consumers)); e != nil && x.Created {
			e.Count = 1
		}
	}
}

// nextChange returns the command that copies a new change of topology to the other fragments, with
// the next version. Versions are based on the clock, so that a promoted standby does not reuse one
// that it has lost.
func (v *vhost) nextChange(cx *context, cmd entry.Command) *entry.TopologyCopy {
	version := max(uint64(cx.micros()), v.Topology.Version+1)
	return &entry.TopologyCopy{
		VhostID: v.ID,
		From:    v.Topology,
		To:      entry.Topology{Version: version},
		Created: version,
		Purged:  version,
		Command: entry.Append(nil, cmd),
	}
}

// advance records that a fragment has applied a change of topology.
func (v *vhost) advance(cx *context, x *entry.TopologyCopy) {
	v.Topology = x.To
	v.journal.add(x)
	cx.touch(v)
}

// decides reports whether a vhost accepts new changes of its topology itself, instead of copying
// them from fragment 0.
func (v *vhost) decides() bool { return v.fragment == 0 && v.Topology.Step == 0 }

// acceptsSetting reports whether a policy or limit may be applied to a vhost.
func (m *Machine) acceptsSetting(v *vhost, cmd entry.Command) bool {
	if v.suspended() {
		return false
	}
	return !v.fragmented() || m.standIn.copying || (v.decides() && v.fragmentRefusal(cmd) == "")
}

// recordSetting gives a version to a change of a policy or limit that fragment 0 has accepted.
func (m *Machine) recordSetting(v *vhost, cmd entry.Command) {
	if v.fragmented() && !m.standIn.copying {
		v.advance(&m.context, v.nextChange(&m.context, cmd))
	}
}

func (m *Machine) applyTopologyRequest(x *entry.TopologyRequest) {
	v := m.fragmentByID(x.VhostID)
	cmd, rest, err := entry.Next(x.Command)
	var e Effect
	switch {
	case v == nil:
		e.Code = CodeConnectionForced
		e.Text = "the vhost was deleted"
	case err != nil || !ChangesTopology(cmd):
		e.Code = CodeInternalError
		e.Text = "malformed change of topology"
	case !v.decides():
		e.Code = CodeConnectionForced
		e.Text = "the topology of vhost '" + v.Name + "' is being repaired: try again"
	default:
		m.actor = x.User
		e = m.decide(v, cmd, m.barredBy(rest))
	}
	m.answerTopology(e, x.Request)
}

// decide carries out a client's command in fragment 0.
func (m *Machine) decide(v *vhost, cmd entry.Command, barred ReportSet) Effect {
	defer m.leaveStandIn()
	h := m.enterStandIn(v, false)
	h.session.Barred = barred
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		v.giveType(x)
	case *entry.ExchangeDeclare:
		x.Hashing = cmp.Or(m.hashingFor(v, x), x.Hashing)
	case *entry.QueueBind:
		v.givePosition(&x.Binding)
	case *entry.ExchangeBind:
		v.givePosition(&x.Binding)
	}
	if text := v.fragmentRefusal(cmd); text != "" {
		return Effect{Code: CodeNotImplemented, Text: text}
	}
	if h.satisfied(&m.context, cmd) {
		return Effect{Tag: v.Topology.Version}
	}
	change := v.nextChange(&m.context, cmd)
	if barred != 0 {
		change.Command = entry.Append(change.Command, &entry.Bar{Reports: uint8(barred)})
	}
	result := m.change(v, cmd, change)
	if result.Code == CodeOK {
		v.advance(&m.context, change)
	}
	return Effect{Code: result.Code, Text: result.Text, Count: result.Count, Tag: v.Topology.Version}
}

func (m *Machine) enterStandIn(v *vhost, copying bool) *channel {
	s := &session{vhost: v, sessionRow: sessionRow{ID: teardownLine, Node: m.batch.Node}}
	if copying {
		s.counted = &Traffic{Counters: Counters{Node: s.Node}} // fragment 0 has counted the change
	}
	m.standIn = standIn{channel: &channel{session: s}, copying: copying}
	m.payer = v
	return m.standIn.channel
}

func (m *Machine) leaveStandIn() { m.standIn = standIn{} }

// change runs a command that changes the topology on a channel without a client, and returns the
// reply or refusal.
func (m *Machine) change(v *vhost, cmd entry.Command, x *entry.TopologyCopy) Effect {
	*senderOf(cmd) = entry.Ref{} // no session has the zero Ref, so channelOf returns the stand-in
	m.applyOnChannel(cmd)
	result := m.standIn.result
	switch q := v.queueByName[result.Name]; {
	case q == nil:
	case cmd.Kind() == entry.KindQueueDeclare && result.Count == 1:
		q.milestones = milestones{x.Created, x.Purged}
	case cmd.Kind() == entry.KindQueuePurge:
		q.Purged = x.Purged
	}
	return result
}

func (m *Machine) applyTopologyCopy(x *entry.TopologyCopy) {
	v := m.fragmentByID(x.VhostID)
	if v == nil || v.Topology != x.From {
		return
	}
	defer m.leaveStandIn()
	m.enterStandIn(v, true)
	if len(x.Command) > 0 && !m.copyChange(v, x) {
		x.To.Step = max(x.To.Step, 1) // a Step above 0 marks this fragment as different, so that it is repaired
	}
	v.advance(&m.context, x)
}

// copyChange applies a change of topology that was copied from another fragment, and reports
// whether it has succeeded.
func (m *Machine) copyChange(v *vhost, x *entry.TopologyCopy) bool {
	cmd, rest, err := entry.Next(x.Command)
	if err != nil {
		return false
	}
	m.standIn.channel.session.Barred = m.barredBy(rest)
	switch y := cmd.(type) {
	case *entry.VhostLimit:
		y.Vhost = v.Name
		m.applyVhostLimit(y)
	case *entry.PolicySet, *entry.PolicyDelete:
		m.applyPolicyChange(v.Name, cmd)
		if m.resumed != nil && v.Changing {
			m.resumed.Command = clone(x.Command) // later slices run as an ordinary policy change
			m.touch(m.resumed)
		}
	default:
		return ChangesTopology(cmd) && m.change(v, cmd, x).Code == CodeOK
	}
	return true
}

// FragmentState is the progress of one fragment's topology.
type FragmentState struct {
	entry.Topology
	Held     bool // the group has the fragment
	Changing bool // a policy has not reached all queues and exchanges yet
	Busy     bool // changes wait or are half done, so a listing may not match the topology
}

// FragmentState returns the state of this group's fragment of the vhost with an id.
func (m *View) FragmentState(id string) FragmentState {
	v := m.fragmentByID(id)
	if v == nil {
		return FragmentState{}
	}
	_, waits := v.lines[policyLine]
	return FragmentState{Topology: v.Topology, Held: true, Changing: v.Changing, Busy: waits || v.tearingDown()}
}

// TopologyChanges returns the TopologyCopy commands after a version, or none if the fragment no
// longer has them. It stops at the limits count and bytes.
func (m *View) TopologyChanges(id string, version uint64, count, bytes int) (commands []byte) {
	v := m.fragmentByID(id)
	if v == nil {
		return nil
	}
	list := v.journal.changes
	at, found := slices.BinarySearchFunc(list, version, func(x journaled, version uint64) int { return cmp.Compare(x.from, version) })
	for end := min(len(list), at+count); found && at < end && len(commands) < bytes; at++ {
		commands = append(commands, list[at].command...)
	}
	return commands
}
