package core

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost moves to another group as a copy with the same name and id. The new copy first receives
// the contents of the messages, and then the state of its paused origin. This file has the phases
// of both. cmd/internal/cluster/relocate proposes the commands, and its DESIGN.md has the reasons.

// copyRow is the part of a vhost's row that is zero until the vhost moves.
type copyRow struct {
	Copy     uint64 // entry.CopyKey.Copy
	MoveOf   uint64 // the move that has set Phase; 0 while the copy serves
	Phase    entry.CopyPhase
	Imported entry.CopyCursor // how far an arriving copy has imported the state
	Staged   uint64           // bytes of content that an arriving copy has received
	Lenient  bool             // headerRow.Predates of the group in which the vhost was created
}

func (r *copyRow) code(c *codec.Coder) {
	c.U64(&r.Copy)
	c.U64(&r.MoveOf)
	c.U8((*uint8)(&r.Phase))
	c.U8(&r.Imported.Section)
	c.U64(&r.Imported.Object)
	c.U64(&r.Imported.Part)
	c.U64(&r.Imported.Item)
	c.U64(&r.Staged)
	c.Bool(&r.Lenient)
}

// suspended reports whether neither clients nor timers may change this copy of a moving vhost.
func (r *copyRow) suspended() bool { return r.Phase >= entry.CopyClosing }

// hidden reports whether this copy of a moving vhost is left out of its group's listings and
// reports.
func (r *copyRow) hidden() bool { return r.Phase >= entry.CopyRetired }

// listed reports whether the vhost appears in its group's listings.
func (v *vhost) listed() bool { return !v.Deleted && !v.hidden() }

// claimsName reports whether the vhost's name should resolve to v rather than to holder, which may
// be nil. Hidden copies qualify too, so that a query finds the vhost in both groups while the
// registry changes.
func (v *vhost) claimsName(holder *vhost) bool {
	return !v.Deleted && v.Phase != entry.CopyArriving && (holder == nil || v.Phase < holder.Phase)
}

// assignName selects the copy of a vhost that its name resolves to.
func (m *Machine) assignName(name string) {
	m.raiseBasis() // the name may get another copy, or another default queue type
	delete(m.vhost, name)
	for _, v := range m.vhosts {
		if v.Name == name && v.claimsName(m.vhost[name]) {
			m.vhost[name] = v
		}
	}
}

func (m *View) copyBy(k entry.CopyKey) *vhost {
	for _, v := range m.vhosts {
		if v.ID == k.ID && v.Copy == k.Copy && !v.Deleted {
			return v
		}
	}
	return nil
}

// MovingReason returns the error text for the clients of a vhost that moves.
func MovingReason(vhost string) string {
	return "vhost '" + vhost + "' is moving to another Raft group: connect again"
}

func (m *Machine) applyCopyStep(x *entry.CopyStep) {
	v := m.copyBy(x.CopyKey)
	switch {
	case !m.has(feature.VhostMoves):
	case v == nil:
		if x.Phase == entry.CopyArriving {
			m.createCopy(x)
		}
	case x.Phase == entry.CopyDiscarded:
		m.setPhase(v, x.Phase)
		m.deleteVhost(v)
	case x.Phase == entry.CopyServing:
		if v.MoveOf == x.Move && v.Phase != entry.CopyServing && v.Phase != entry.CopyArriving {
			m.startCopy(v)
		}
	case v.Phase < x.Phase && x.Phase <= entry.CopyRetired && (v.Phase == entry.CopyServing || v.MoveOf == x.Move):
		v.MoveOf = x.Move
		m.setPhase(v, x.Phase)
		if x.Phase >= entry.CopyPaused {
			m.passOver(v, passVhostMoves, 0)
		}
	}
}

func (m *Machine) createCopy(x *entry.CopyStep) {
	row := vhostRow{ID: x.ID, Name: x.Name, copyRow: copyRow{Copy: x.Copy, MoveOf: x.Move, Phase: entry.CopyArriving}}
	row.Remains = []pendingPurgeRow{{Last: math.MaxUint32}}
	m.createVhost(row, x.Fragments)
}

// startCopy lets a copy of a moving vhost serve clients, unless another vhost of the group serves
// under its name.
func (m *Machine) startCopy(v *vhost) {
	if holder := m.vhost[v.Name]; holder != v && !holder.hidden() {
		return
	}
	if v.Phase == entry.CopyClosing { // the copy has ignored its clients' commands, so they must reconnect
		m.passOver(v, passVhostMoves, 0)
	}
	move := v.MoveOf
	arrives := v.hidden()
	v.MoveOf = 0
	v.Imported = entry.CopyCursor{}
	v.Staged = 0
	m.setPhase(v, entry.CopyServing)
	if m.observer != nil && arrives {
		m.observer.relocated(IncidentArrived, m.group, v, move)
	}
	if len(v.pendingPurges) > 0 {
		m.drainLater(v)
	}
	for _, pass := range [...]taskKind{passSpare, passRestartExpiry, passWake} {
		m.passOver(v, pass, 0)
	}
	if m.has(feature.FairTimers) { // the group's timeout may be shorter than the one that the channels have seen
		m.recheckTimeouts(v, m.header.timeout())
	}
}

func (m *Machine) setPhase(v *vhost, phase entry.CopyPhase) {
	if m.observer != nil && phase >= entry.CopyRetired {
		m.observer.relocated(IncidentLeft, m.group, v, v.MoveOf)
	}
	wasSuspended := v.suspended()
	v.Phase = phase
	m.touch(v)
	m.assignName(v.Name)
	m.fx.Rebound = true
	if !m.replaying { // tell the nodes the vhost's confirm mode, before it confirms a publish
		m.linked(entry.KindCopyStep, "")
	}
	if v.suspended() == wasSuspended {
		return
	}
	m.noteSuspension(v)
	m.representDelays(v)
	if !m.has(feature.SharedTicks) {
		m.steps += v.delayed.len() * stepsSession
		v.delayed.unpacked.each(func(x *delayed) { m.schedule(x) })
	}
	m.steps += (v.queues.len() + v.wills.len() + v.sessions.len()) * stepsSession
	for q := range v.queues.all() {
		m.schedule(q)
	}
	v.wills.each(func(x *storedMessage) { m.schedule(x) })
	v.sessions.each(func(s *session) {
		if s.named() {
			m.schedule(s)
		}
	})
}

// The new copy of a moving vhost receives the message contents before its queues. It keeps them
// referenced as purged messages of queue 0, which are not freed until the copy serves. Checkpoints,
// snapshots and the log's retention therefore need not know about moves.

// staging reports whether the vhost's first list of purged messages really holds the contents
// received for a move.
func (v *vhost) staging() bool { return v.Phase == entry.CopyArriving || v.Phase == entry.CopyArrived }

// stagedNumber returns the number under which a moving vhost's new copy keeps a received content.
// It sorts by the location in the old group's log. No message has such a number.
func stagedNumber(origin message.Loc) uint64 { return 1<<63 | uint64(origin) }

// staged translates a message content's location in the log of the vhost's old group to its
// location in this group's log.
func (v *vhost) staged(origin message.Loc) (message.Loc, bool) {
	r, ok := v.pendingPurges[0].list.Find(stagedNumber(origin))
	return message.Loc(r.Loc), ok
}

// applyCopyContent keeps a message content that the new copy of a moving vhost has received. loc is
// its location in this group's log.
func (m *Machine) applyCopyContent(x *entry.CopyContent, loc message.Loc) {
	at, ok := searchVhost(m.vhosts, x.Vhost)
	if !ok || m.vhosts[at].Phase != entry.CopyArriving || m.vhosts[at].Copy != x.Copy {
		return
	}
	v := m.vhosts[at]
	if _, repeated := v.staged(message.Loc(x.Origin)); repeated {
		return
	}
	r := ready.Ref{Number: stagedNumber(message.Loc(x.Origin)), Loc: uint64(loc), Size: uint32(len(x.Content))}
	v.pendingPurges[0].list.Push(&m.queuePool, r)
	v.Staged += uint64(r.Size)
	m.fingerprint += refHash(v.Vhost, 0, &r)
	m.live.Add(r.Loc, r.Size)
	m.steps += stepsDecode
	m.touch(v)
}

// CopyInfo describes one copy of a vhost.
type CopyInfo struct {
	entry.CopyKey
	Vhost uint32 // its number in the group
	Move  uint64 // the move that set Phase
	Phase entry.CopyPhase
	// Still is set once the paused old copy of a moving vhost has finished its deferred work, and no
	// longer changes.
	Still          bool
	Sync           bool   // its confirms wait for a standby
	Messages       uint64 // ready, unacknowledged and delayed
	Unacknowledged uint64
	Fragments      entry.Fragments

	// These fields are the import progress of a moving vhost's new copy. Broken means that it could
	// not import a part of the state.
	Imported       entry.CopyCursor
	Bindings       int
	StagedContents int
	StagedBytes    uint64
	Broken         bool
}

// Copies lists the group's copies of the vhost with an id. Without an id it lists the copies of all
// vhosts that are moving or have moved.
func (m *View) Copies(id string) (list []CopyInfo) {
	for _, v := range m.vhosts {
		wanted := v.ID == id || (id == "" && v.copyRow != copyRow{})
		if !wanted || v.Deleted || v.restoring() {
			continue
		}
		mode := v.modeSources(m.clusterMode()).Confirm(v.Name).Mode
		x := CopyInfo{
			CopyKey: entry.CopyKey{ID: v.ID, Copy: v.Copy}, Vhost: v.Vhost, Move: v.MoveOf, Phase: v.Phase, Still: v.still(),
			Sync: mode == ConfirmSync, Messages: v.ready + v.unacked + uint64(v.delayed.len()), Unacknowledged: v.unacked,
			Imported: v.Imported, Bindings: len(v.bindings), StagedBytes: v.Staged, Broken: v.Imported.Section == sectionBroken,
			Fragments: v.Fragments,
		}
		if v.staging() {
			x.StagedContents = v.pendingPurges[0].list.Len()
		}
		list = append(list, x)
	}
	return list
}

func (v *vhost) still() bool {
	return v.Phase == entry.CopyPaused && len(v.deferred)+len(v.pendingPurges)+v.toRead == 0
}

// Unstaged returns those of the given message contents that the new copy of a moving vhost has not
// received.
func (m *View) Unstaged(k entry.CopyKey, contents []message.Part) (missing []message.Part) {
	v := m.copyBy(k)
	if v == nil || !v.staging() {
		return slices.Clone(contents)
	}
	for _, x := range contents {
		if _, ok := v.staged(x.Loc); !ok {
			missing = append(missing, x)
		}
	}
	return missing
}
