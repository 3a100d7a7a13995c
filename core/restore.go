package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost from a backup is rebuilt as a hidden copy, from a sequence of items (restore_salvage.go).
// The items come from outside the cluster, so they are not rows: each is validated as a client's
// command is. cmd/internal/tools/vhostrestore sends them, and its DESIGN.md has the reasons.

// ParameterRestored marks a registered vhost whose data comes from a backup. Its data group must
// never create it empty.
const ParameterRestored = "restored_from_backup"

// componentRefusal names the vhost parameter that holds the reason why a restore has failed.
const componentRefusal = "restore-refusal"

// The limits of one item.
const (
	restoreCommandMax    = 2 * argumentsMax // bytes of a declare, binding or policy
	restorePlacementsMax = 256              // queues that get one message
	restorePiecesMax     = 512              // pieces of one large body
)

// itemKind is the kind of an item of a restore. It is stored in logs: never renumber it.
type itemKind uint8

const (
	itemCommand      itemKind = iota + 1 // a policy, limit, declare, binding or pause
	itemPiece                            // the next piece of a large body, for the next message
	itemMessage                          // a message in one or more queues
	itemSegment                          // the next segment of a stream
	itemStreamed                         // the next message of a stream
	itemDelayed                          // a message that waits at a delayed exchange
	itemRetained                         // a retained message
	itemEnd                              // the vhost is complete
	itemUserRetained                     // a retained message that counts towards a user's quota
)

// placement puts a message into a queue.
type placement struct {
	Queue   string
	History []byte
}

// restoreItem is one step of a restore. Its encoding is part of the log's format.
type restoreItem struct {
	Kind       itemKind
	Name       string // the stream, the delayed exchange, or a retained message's principal
	Placements []placement
	More       bool         // the next item has the same pieces
	Reports    reportAccess // of a queue; Shuns also applies to a binding and to a delayed message
	Offset     uint64       // of a stream's message, or of a segment's first message
	Bytes      uint64       // the size that a segment counts towards its stream's limit
	Stamp      int64        // a stream message's arrival, a delay's end or a retained message's expiry
	TTL        int64        // of a delayed message
	History    []byte       // of a delayed message
	Content    []byte       // a command, piece or record; it ends the item, and is a view when decoded
}

func (x *restoreItem) code(c *rowCoder) {
	c.u8((*uint8)(&x.Kind))
	switch x.Kind {
	case itemCommand:
		c.u8((*uint8)(&x.Reports.Holds))
		c.u8((*uint8)(&x.Reports.Shuns))
	case itemMessage:
		x.codePlacements(c)
	case itemSegment:
		c.str(&x.Name)
		c.u64(&x.Offset)
		c.u64(&x.Bytes)
	case itemStreamed:
		c.str(&x.Name)
		c.u64(&x.Offset)
		c.i64(&x.Stamp)
	case itemDelayed:
		c.str(&x.Name)
		c.i64(&x.Stamp)
		c.i64(&x.TTL)
		c.u8((*uint8)(&x.Reports.Shuns))
		c.bytes(&x.History)
	case itemRetained:
		c.i64(&x.Stamp)
	case itemUserRetained:
		c.str(&x.Name)
		c.i64(&x.Stamp)
	}
	if c.encoding {
		c.bytes(&x.Content)
	} else {
		x.Content = c.view()
	}
}

func (x *restoreItem) codePlacements(c *rowCoder) {
	c.boolean(&x.More)
	n := uint64(len(x.Placements))
	c.count(&n)
	if n > restorePlacementsMax {
		c.fail("too many queues")
		return
	}
	if !c.encoding {
		x.Placements = make([]placement, n)
	}
	for i := range x.Placements {
		c.str(&x.Placements[i].Queue)
		c.bytes(&x.Placements[i].History)
	}
}

// restoring reports whether the vhost is being restored. The new copy of a moving vhost has the same
// phase, but never the number 0. Imported.Item counts the items, and Imported.Part the pieces.
func (v *vhost) restoring() bool { return v.Phase == entry.CopyArriving && v.Copy == 0 && !v.Deleted }

// restoringByID returns the vhost with an id if it is being restored, and otherwise nil.
func (m *View) restoringByID(id string) *vhost {
	if v := m.copyBy(entry.CopyKey{ID: id}); v != nil && v.restoring() {
		return v
	}
	return nil
}

// missingText returns the refusal for a client whose vhost does not serve in this group.
func (m *Machine) missingText(x *entry.Attach) string {
	if m.restoringByID(x.VhostID) != nil {
		return "vhost " + x.Vhost + " is incomplete, because its restore from a backup has not finished"
	}
	return "vhost " + x.Vhost + " not found"
}

// RestoreProgress is the state of a vhost's restore in its data group. It is zero before the first
// part.
type RestoreProgress struct {
	Items   uint64 // the items that the incomplete vhost has
	Done    bool   // the vhost is complete
	Refusal string // why the next item was refused; the restore cannot continue then
}

// RestoreProgress returns the state of the restore of the vhost with an id.
func (m *View) RestoreProgress(id string) (p RestoreProgress) {
	v := m.restoringByID(id)
	if v == nil {
		_, p.Done = m.HeldVhost(id)
		return p
	}
	if len(v.parameters) > 0 {
		p.Refusal = v.parameters[0].Value
	}
	p.Items = v.Imported.Item
	return p
}

func (m *Machine) applyRestorePut(x *entry.RestorePut) {
	named, known := m.vhostRegistry.byName[x.Name], m.vhostRegistry.byID[x.ID]
	switch {
	case !m.has(feature.VhostRestore):
		text := fmt.Sprintf("restoring a vhost needs feature level %d", feature.VhostRestore)
		m.answerAccess(x.Kind(), x.Request, CodePreconditionFailed, text)
	case named == nil && known == nil && !x.First:
		m.applyVhostPut(&x.VhostPut, "")
		m.applyParameter(&entry.Parameter{Vhost: x.ID, Name: ParameterRestored, Value: "true"})
	case named == known && m.Parameter(x.ID, ParameterRestored) != "": // a repeated request
		m.answerAccess(x.Kind(), x.Request, CodeOK, "")
	default:
		m.answerAccess(x.Kind(), x.Request, CodePreconditionFailed, "vhost '"+x.Name+"' already exists")
	}
}

// applyRestoreReplace changes only the registry. The data groups then delete the one vhost, and rename the other.
func (m *Machine) applyRestoreReplace(x *entry.RestoreReplace) {
	s := &m.vhostRegistry
	r, old := s.byID[x.ID], s.byID[x.Replaced]
	refusal := ""
	switch {
	case !m.has(feature.RestoreInPlace):
		refusal = fmt.Sprintf("replacing a vhost needs feature level %d", feature.RestoreInPlace)
	case r == nil || r == old || m.Parameter(x.ID, ParameterRestored) == "":
		refusal = "the restored vhost was deleted, or lost in a failover"
	case old != nil && old.Name == r.Name: // a repeated request
	case old == nil || old.Buried != 0:
		refusal = "the vhost that was to be replaced has been deleted meanwhile"
	case m.Parameter(old.ID, ParameterProtected) != "":
		refusal = "vhost '" + old.Name + "' is protected from deletion"
	case r.Moving:
		refusal = "vhost '" + r.Name + "' is moving to another Raft group"
	default:
		m.leaveTombstone(old)
		m.withdrawPermissions(r.Name)
		delete(s.byName, r.Name)
		r.Name = old.Name
		s.byName[r.Name] = r
		m.touch(r)
	}
	if refusal != "" {
		m.answerAccess(x.Kind(), x.Request, CodePreconditionFailed, refusal)
		return
	}
	m.answerAccess(x.Kind(), x.Request, CodeOK, "")
}

// restorer adds the items of one command to a vhost that is being restored.
type restorer struct {
	m   *Machine
	v   *vhost
	end message.Loc // the location in the log at which the current item ends
}

// applyRestorePart adds items until its share of the work budget is spent, and the proposer sends the
// others again. loc is the location of the items in the log.
func (m *Machine) applyRestorePart(x *entry.RestorePart, loc message.Loc) {
	v := m.restoredBy(x)
	if v == nil {
		return
	}
	v.QueueType = "" // each restored declare has an explicit type, so no default may apply
	m.touch(v)
	for c := (rowCoder{buf: x.Items}); len(c.buf) > 0; {
		var item restoreItem
		item.code(&c)
		m.steps += stepsDecode + len(item.Content)/rowBytes
		if c.err == nil && item.Kind == itemEnd {
			m.endRestore(v, x.QueueType)
			return
		}
		err := c.err
		if err == nil {
			err = (&restorer{m, v, loc + message.Loc(len(x.Items)-len(c.buf))}).add(&item)
		}
		if err != nil {
			m.failRestore(v, err)
			return
		}
		v.Imported.Item++
		if m.steps >= m.budget.slice/2 {
			return
		}
	}
}

// RestoreEnds reports whether the items of an entry.RestorePart complete their vhost.
func RestoreEnds(items []byte) bool {
	var item restoreItem
	for c := (rowCoder{buf: items}); len(c.buf) > 0 && c.err == nil && item.Kind != itemEnd; {
		item = restoreItem{}
		item.code(&c)
	}
	return item.Kind == itemEnd
}

// restoredBy returns the vhost that a part continues, or nil. It creates the vhost for the first part.
func (m *Machine) restoredBy(x *entry.RestorePart) *vhost {
	if !m.has(feature.VhostRestore) {
		return nil
	}
	if x.First == 0 && !slices.ContainsFunc(m.vhosts, func(v *vhost) bool { return v.ID == x.ID }) {
		m.createCopy(&entry.CopyStep{CopyKey: entry.CopyKey{ID: x.ID}, Name: x.Name})
		v := m.restoringByID(x.ID)
		v.MaxQueues = none
		v.MaxConnections = none
	}
	v := m.restoringByID(x.ID)
	if v == nil || v.Imported.Item != x.First || v.Imported.Section == sectionBroken {
		return nil
	}
	return v
}

// endRestore lets a restored vhost serve clients. It does nothing while a deleted vhost of the group
// still has the name.
func (m *Machine) endRestore(v *vhost, queueType string) {
	if holder := m.vhost[v.Name]; holder != nil && !holder.hidden() {
		return
	}
	m.provideBuiltins(v)
	v.QueueType = queueType
	m.setPhase(v, entry.CopyArrived)
	m.startCopy(v)
}

// failRestore ends a restore at an invalid item. The vhost stays hidden until it is deleted.
func (m *Machine) failRestore(v *vhost, reason error) {
	v.Imported.Section = sectionBroken
	p := &vhostParameter{vhostParameterRow: vhostParameterRow{Vhost: v.Vhost, Component: componentRefusal, Value: reason.Error()}}
	v.parameters = append(v.parameters, p)
	m.touch(p)
}

// provideBuiltins gives a restored vhost the exchanges that every vhost has, once it has its policies.
func (m *Machine) provideBuiltins(v *vhost) {
	if len(v.exchanges) > 0 {
		return
	}
	for _, builtin := range builtinExchanges {
		if builtin.OnDemand {
			continue
		}
		policies, _, _ := m.chooseForNew(v, exchangeSubject(builtin.Name), false)
		row := builtin.row(v)
		v.recordChosen(&row.chosenRow, policies)
		m.touch(v.addExchange(row, policies))
	}
}

var errItem = errors.New("the item is malformed")

func (r *restorer) add(x *restoreItem) error {
	switch x.Kind {
	case itemCommand:
		return r.command(x)
	case itemPiece:
		return r.piece(x)
	case itemSegment:
		return r.segment(x)
	case itemMessage, itemStreamed, itemDelayed, itemRetained, itemUserRetained:
		return r.message(x)
	}
	return errItem
}

func (r *restorer) command(x *restoreItem) error {
	cmd, rest, err := entry.Next(x.Content)
	if err != nil || len(rest) > 0 || len(x.Content) > restoreCommandMax {
		return errItem
	}
	r.m.steps += stepsByte * len(x.Content)
	switch y := cmd.(type) {
	case *entry.PolicySet:
		return r.policy(y)
	case *entry.VhostLimit:
		r.v.MaxQueues = max(y.MaxQueues, none)
		r.v.MaxConnections = max(y.Connections, none)
		return nil
	case *entry.QueueDeclare:
		return r.queue(y, x.Reports)
	case *entry.ExchangeDeclare:
		if !validName(y.Name) {
			return errItem
		}
		return r.change(cmd, 0)
	case *entry.QueueBind:
		return r.bind(y, x.Reports.Shuns)
	case *entry.ExchangeBind, *entry.QueuePause:
		return r.change(cmd, x.Reports.Shuns)
	}
	return errItem
}

func validName(name string) bool { return name != "" && len(name) <= 255 && name == cleanName(name) }

// policy adds a policy. Policies come first, so that no exchange or queue must be matched again.
func (r *restorer) policy(x *entry.PolicySet) error {
	v := r.v
	p, err := newPolicy(v.Vhost, x, v.header.Level)
	if err != nil {
		return err
	}
	at, repeated := v.searchPolicy(p.Name, p.Operator)
	if repeated || len(v.exchanges) > 0 {
		return errItem
	}
	r.m.steps += len(v.policies)
	r.m.insertPolicy(v, at, p)
	return nil
}

func (r *restorer) queue(x *entry.QueueDeclare, reports reportAccess) error {
	if !validName(x.Name) || isReplies(x.Name) || x.Exclusive || reports.Holds&reports.Shuns != 0 {
		return errItem
	}
	if err := r.change(x, 0); err != nil {
		return err
	}
	r.m.setReportAccess(r.v.queueByName[x.Name], reports)
	return nil
}

// change runs a command on a channel without a client, and returns its refusal.
func (r *restorer) change(cmd entry.Command, barred ReportSet) error {
	r.m.provideBuiltins(r.v)
	defer r.m.leaveStandIn()
	r.m.enterStandIn(r.v, false).session.Barred = barred
	if result := r.m.change(r.v, cmd, &entry.TopologyCopy{}); result.Code != CodeOK {
		return fmt.Errorf("%.1000s", result.Text)
	}
	return nil
}
