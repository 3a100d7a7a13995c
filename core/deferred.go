package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Commands that are each within budget must not add up to a stall. Once a vhost has used its share
// of the group's time, its commands are deferred, and each Tick applies one slice of them. The
// effect is that of the commands having come later in the log: they have not been answered, each
// session's stay in order, and those of an attachment that has ended meanwhile do nothing.

const tableDeferred codec.Table = 41

// EffectBacklog says that commands of the session are deferred until its vhost's turn, or with
// Active unset that none is deferred any more. The effect is for the session's node, which submits
// no further commands meanwhile. If Count is not 0, the effect instead asks the node to wait that
// many milliseconds before each of the session's next submits (subscriber_stretch.go).
const EffectBacklog EffectKind = 128

// The ids of the lines for deferred commands that belong to no session. No session has
// these ids.
const (
	policyLine = 0                // changes of policies, and of the topology of a fragment
	attachLine = teardownLine - 1 // attaches that arrived during a teardown
)

type deferredRow struct {
	Vhost       uint32
	Session     uint64 // the session, or the special line, in which the command waits
	Place       uint64 // position in the line
	Node        uint64 // the node that submitted the command
	Incarnation uint64 // the submitting node's registration
	Command     []byte
	Loc         message.Loc    // log location of the publish's record or the body's piece at the end of Command
	Size        uint32         // size of the content at Loc; 0 for other commands
	Rest        bool           // Command is a Modify for the rest of a settlement that has begun
	Epoch       uint64         // the settlement's epoch if Rest is set; otherwise the cluster's generation
	task                       // only in the teardown line
	Parts       []message.Part // the earlier pieces of a fan-out's large body
	Held        bool           // the command has waited for overdue messages
}

// deferredCommand is a command that waits for its vhost's turn, or a task.
type deferredCommand struct {
	meta
	deferredRow
	vhost   *vhost
	decoded entry.Command // only if Held is set
}

func (x *deferredCommand) key(dst []byte) []byte {
	return codec.Key(dst, tableDeferred, uint64(x.Vhost), x.Session, x.Place)
}

func (x *deferredRow) code(c *codec.Coder) {
	c.U32(&x.Vhost)
	c.U64(&x.Session)
	c.U64(&x.Place)
	c.U64(&x.Node)
	c.U64(&x.Incarnation)
	c.Bytes(&x.Command)
	if !c.Hashing {
		c.U64((*uint64)(&x.Loc))
	}
	c.U32(&x.Size)
	c.Bool(&x.Rest)
	c.U64(&x.Epoch)
	if c.Tail(x.task != task{} || x.Held) {
		x.task.code(c, x.Held)
	}
	if c.Tail(len(x.Parts) > 0 || x.Held) {
		c.Parts(&x.Parts)
	}
	if c.Tail(x.Held) {
		c.Bool(&x.Held)
	}
}

func (x *deferredRow) visit(visit func(message.Loc, uint32)) {
	if x.Size > 0 {
		visit(x.Loc, x.Size)
	}
	visitParts(x.Parts, visit)
}

// line is the waiting commands of one session, oldest first. It is never empty.
type line []*deferredCommand

func (v *vhost) eachDeferred(visit func(*deferredCommand)) {
	for _, id := range v.deferred {
		for _, x := range v.lines[id] {
			visit(x)
		}
	}
}

// addDeferred appends a deferred command to those that already wait under the same session id.
func (m *Machine) addDeferred(x *deferredCommand) {
	v := x.vhost
	if len(v.deferred) == 0 {
		at, _ := searchVhost(m.behind, v.Vhost)
		m.behind = slices.Insert(m.behind, at, v)
		v.lines = map[uint64]line{}
	}
	if m.wary = true; x.Kind.holdsTimers() {
		v.timerHolds++
	}
	if at, ok := slices.BinarySearch(v.deferred, x.Session); !ok {
		v.deferred = slices.Insert(v.deferred, at, x.Session)
	}
	v.lines[x.Session] = append(v.lines[x.Session], x)
	if x.Held {
		v.listHeld(x)
	}
}

func searchVhost(list []*vhost, number uint32) (at int, ok bool) {
	return slices.BinarySearchFunc(list, number, func(v *vhost, n uint32) int { return cmp.Compare(v.Vhost, n) })
}

func (m *Machine) loadDeferred(c *codec.Coder) {
	x := &deferredCommand{meta: meta{stored: true}}
	x.code(c)
	if x.vhost = m.vhostOf(c, x.Vhost); x.vhost == nil {
		return
	}
	if !x.wellFormed() {
		c.Fail("a waiting command is malformed")
		return
	}
	m.addDeferred(x)
}

func (x *deferredRow) wellFormed() bool {
	if x.Kind == taskFanOut {
		_, ok := decodeFanOut(x, new(publication))
		return ok && x.Session == teardownLine
	}
	if x.Session == teardownLine {
		return x.Kind != taskNone && x.Kind < taskKinds && int(x.Ending) < len(causes)
	}
	cmd, rest, err := entry.Next(x.Command)
	_, isModify := cmd.(*entry.Modify)
	return err == nil && len(rest) == 0 && (isModify || !x.Rest) && x.task == task{}
}

// deferCommand appends a command or task to its line in a vhost, and tells the session's node to
// pause the session.
func (m *Machine) deferCommand(v *vhost, row deferredRow) {
	row.Vhost = v.Vhost
	row.Node = m.batch.Node
	row.Incarnation = m.batch.Incarnation
	if l := v.lines[row.Session]; l != nil {
		row.Place = l[len(l)-1].Place + 1
	}
	x := &deferredCommand{deferredRow: row, vhost: v}
	m.addDeferred(x)
	const remindEvery = 64 // repeat the pause notice, in case the session has attached again
	if row.Place%remindEvery == 0 {
		m.tellDeferred(row.Session, true)
	}
	if x.Size > 0 {
		m.live.Add(uint64(x.Loc), x.Size)
	}
	m.work.Deferred++
	m.steps += stepsDecode + len(row.Command)/rowBytes
	m.touch(x)
}

func (m *Machine) tellDeferred(session uint64, waits bool) {
	if s := m.session[session]; s != nil && s.attached() {
		if e := s.emit(&m.context, EffectBacklog, 0); e != nil {
			e.Active = waits
		}
	}
}

// admitNext applies the next command of b, or defers it if its vhost has used up its
// share of the group's time. It replaces applyNext while any vhost has, and for commands that may
// have to wait for overdue messages.
func (m *Machine) admitNext(b []byte) (rest []byte, err error) {
	var cmd entry.Command
	switch entry.Kind(b[0]) {
	case entry.KindPublish:
		cmd = &m.publish.cmd
		rest, err = entry.DecodePublish(b, &m.publish.cmd)
	case entry.KindSettle:
		cmd = &m.settle
		rest, err = entry.DecodeSettle(b, &m.settle)
	default:
		cmd, rest, err = entry.Next(b)
	}
	if err != nil {
		return nil, err
	}
	v, session := m.lineOf(cmd)
	if v == nil {
		return m.applyNext(b)
	}
	first := v.mayPass(session) && !m.overShare(v.Busy)
	held := first && v.holdForOverdue(&m.context, b)
	if first && !held && !v.followsHeld(cmd, &m.steps) {
		return m.applyNext(b)
	}
	row := deferredRow{Session: session, Epoch: m.header.Generation, Command: clone(b[:len(b)-len(rest)]), Held: held}
	switch x := cmd.(type) {
	case *entry.Publish:
		row.Size = uint32(len(x.Record))
	case *entry.SubscriberOpen:
		row.Size = uint32(len(x.Will))
	case *entry.Fragment:
		row.Size = uint32(len(x.Piece))
	}
	if row.Size > 0 {
		row.Loc = m.locOf(rest, int(row.Size))
	}
	m.payer = nil
	m.deferCommand(v, row)
	return rest, nil
}

// lineOf returns the vhost and the id, usually a session's, under which a command would wait if it
// were deferred. The vhost is nil for a command that never waits.
func (m *Machine) lineOf(cmd entry.Command) (v *vhost, line uint64) {
	var s *session
	switch x := cmd.(type) {
	case *entry.PolicySet:
		return m.vhost[x.Vhost], policyLine
	case *entry.PolicyDelete:
		return m.vhost[x.Vhost], policyLine
	case *entry.TopologyRequest:
		return m.fragmentByID(x.VhostID), policyLine
	case *entry.TopologyCopy:
		return m.fragmentByID(x.VhostID), policyLine
	case *entry.AttachClient:
		return m.lineOf(&x.Attach)
	case *entry.AttachOwned:
		return m.lineOfAttach(&x.Attach, x.Owner)
	case *entry.AttachExact:
		return m.lineOf(&x.AttachOwned)
	case *entry.AttachLeased:
		plain := x.Attach
		if v := m.vhost[x.Vhost]; v != nil && v.byKey[sessionKey{principal(x.User, x.Owner), x.Key}] == nil {
			plain.Key = x.Name
		}
		return m.lineOfAttach(&plain, x.Owner)
	case *entry.AttachWill:
		return m.lineOf(&x.AttachOwned)
	case *entry.Attach:
		return m.lineOfAttach(x, "")
	case *entry.SessionHandOver: // it waits like the attach that follows it
		if s = m.session[x.Session]; s != nil {
			return m.lineOfAttach(&entry.Attach{Vhost: s.vhost.Name}, "")
		}
	case interface{ Sender() *entry.Ref }:
		s = m.sessionOf(x.Sender())
	}
	if s == nil {
		return nil, 0
	}
	return s.vhost, s.ID
}

// lineOfAttach returns the vhost and the id under which an attach would wait if it were deferred. It
// must not overtake the commands of the session's previous connection, nor an unfinished teardown,
// which may still end sessions or free their client ids.
func (m *Machine) lineOfAttach(x *entry.Attach, owner string) (v *vhost, line uint64) {
	if v = m.vhost[x.Vhost]; v == nil || m.batch.Incarnation == 0 {
		return nil, 0
	}
	if s := v.byKey[sessionKey{principal(x.User, owner), x.Key}]; s != nil {
		return v, s.ID
	}
	if _, othersWait := v.lines[attachLine]; othersWait || v.tearingDown() {
		return v, attachLine
	}
	return nil, 0
}

// workOff applies as many deferred commands as one entry's work budget allows. Vhosts share that
// budget, and their sessions take turns.
func (m *Machine) workOff() {
	if len(m.behind) == 0 {
		return
	}
	m.endCommand() // account for the Tick's own work first
	batch, vhosts := m.batch, slices.Clone(m.behind)
	turn, limit := m.firstTurn(), m.budget.slice
	if m.has(feature.SharedTicks) {
		limit = m.turnsStepsMax()
		m.ceded = m.budget.slice - m.turnSteps(m.budget.slice, len(vhosts))
	}
	for i, total := 0, 0; i < len(vhosts) && total < limit; i++ {
		v, own := vhosts[(turn+i)%len(vhosts)], 0
		held := 0 // consecutive lines that wait for overdue messages
		for at := turn / len(vhosts); len(v.deferred) > held && own <= m.budget.slice/len(vhosts); at++ {
			l, place := v.lines[v.deferred[at%len(v.deferred)]], 0
			if v.tearingDown() {
				l = v.lines[teardownLine]
				place = max(l.firstTeardown(), 0)
			} else if l[0].keepWaiting(&m.context, &own) {
				held++
				continue
			}
			held = 0
			own += place*stepsVisit + m.resumeFirst(l[place])
		}
		total += own
	}
	m.ceded = 0
	m.batch = batch
}

// resumeFirst applies the oldest of a list of deferred commands, or the next part of it, and
// returns the work done in steps.
func (m *Machine) resumeFirst(x *deferredCommand) (steps int) {
	m.batch = entry.Batch{Node: x.Node, Incarnation: x.Incarnation}
	m.resumed = x
	m.unfinished = false
	needsNode := x.Session != policyLine && !m.outlivesConnection(x)
	switch n := m.node(x.Node); {
	case x.Session == teardownLine:
		m.unfinished = !m.resumeTask(x)
	case needsNode && (n == nil || !n.Up || n.Incarnation != x.Incarnation):
	case x.Rest:
		m.resumeSettlement(x)
	case needsNode && x.Epoch != m.header.Generation: // submitted before a promotion
	default:
		_, _ = m.applyNext(x.Command) // cannot fail: the command was decoded before
	}
	m.serve()
	if m.resumed = nil; !m.unfinished {
		m.endDeferred(x)
		if x.Session == teardownLine {
			m.endTeardown(x.vhost)
		}
	}
	steps = m.steps
	m.endCommand()
	return steps
}

func (m *Machine) endDeferred(x *deferredCommand) {
	invariant.Check(!x.gone, "a deferred command ends twice")
	v := x.vhost
	l := v.lines[x.Session]
	copy(l[1:], l[:slices.Index(l, x)]) // only fan-outs can be ahead of x
	l[0] = nil
	v.lines[x.Session] = l[1:]
	if len(l) == 1 {
		delete(v.lines, x.Session)
		at, _ := slices.BinarySearch(v.deferred, x.Session)
		v.deferred = slices.Delete(v.deferred, at, at+1)
		m.tellDeferred(x.Session, false)
	}
	if len(v.deferred) == 0 {
		at, _ := searchVhost(m.behind, v.Vhost)
		m.behind = slices.Delete(m.behind, at, at+1)
		v.lines = nil
		if v.HoldEnds != 0 {
			v.HoldEnds = 0
			m.touch(v)
		}
	}
	if x.Held {
		v.held = slices.DeleteFunc(v.held, func(other *deferredCommand) bool { return other == x })
	}
	if x.Size > 0 {
		m.live.Remove(uint64(x.Loc), x.Size)
	}
	m.live.RemoveParts(x.Parts)
	if x.Kind.holdsTimers() {
		v.timerHolds--
	}
	x.gone = true
	x.Command = nil
	m.steps += stepsDecode
	m.touch(x)
}

// The number of deliveries that a long settlement settles at a time, without and with annotations.
const (
	settleTags   = 2048
	remarkedTags = 4
)

// settleInSlices settles a range of deliveries, oldest first. If the work budget runs out, it
// defers the rest.
func (m *Machine) settleInSlices(h *channel, x *settlement, until int64, remarks []byte) {
	highest := settleTags
	if len(remarks) > 0 {
		highest = remarkedTags
	}
	if x.First == x.Last || h.flight.Len() <= highest || !m.has(feature.WorkBudget) {
		m.settleRemarked(h, x, until, remarks, 0)
		return
	}
	for rest := *x; ; {
		part := rest
		if beyond := h.flight.After(rest.First, highest); beyond != 0 && beyond <= rest.Last {
			part.Last = beyond - 1
			rest.First = beyond
		}
		m.settleRemarked(h, &part, until, remarks, 0)
		if part.Last == rest.Last {
			return
		}
		if m.sliceSpent() {
			m.settleRestLater(h, &rest, until, remarks)
			return
		}
	}
}

func (m *Machine) settleRestLater(h *channel, x *settlement, until int64, remarks []byte) {
	s := h.session
	command := entry.Append(nil, &entry.Modify{Until: until, Remarks: remarks, Settle: entry.Settle{
		Ref: entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: h.Number}, Outcome: entry.Outcome(x.Outcome), First: x.First, Last: x.Last}})
	if m.resumed == nil {
		m.deferCommand(s.vhost, deferredRow{Session: s.ID, Command: command, Rest: true, Epoch: x.Epoch})
		return
	}
	m.resumed.Command = command
	m.resumed.Rest = true
	m.resumed.Epoch = x.Epoch
	m.unfinished = true
	m.touch(m.resumed)
}

func (m *Machine) resumeSettlement(waiting *deferredCommand) {
	m.begin()
	var x entry.Modify
	_, _ = entry.Decode(waiting.Command, &x) // cannot fail: settleRestLater encoded it
	if h := m.channelOf(&x.Ref); h != nil {
		m.settleInSlices(h, &settlement{settled{uint8(x.Outcome), x.First, x.Last}, waiting.Epoch}, x.Until, x.Remarks)
	}
}
