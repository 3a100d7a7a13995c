package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/restoreplan"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost from a backup is rebuilt as a hidden copy, from a sequence of items (restore_salvage.go).
// The items come from outside the cluster, so they are not rows: each is validated as a client's
// command is. cmd/internal/tools/vhostrestore sends them, and its DESIGN.md has the reasons.

// componentRefusal names the vhost parameter that holds the reason why a restore has failed.
const componentRefusal = "restore-refusal"

// The limits of one item.
const (
	restoreCommandMax = 2 * argumentsMax // bytes of a declare, binding or policy
	restorePiecesMax  = 512              // pieces of one large body
)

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
	for c := (codec.Coder{Buf: x.Items}); len(c.Buf) > 0; {
		var item restoreplan.Item
		item.Code(&c)
		m.steps += stepsDecode + len(item.Content)/rowBytes
		if c.Err == nil && item.Kind == restoreplan.ItemEnd {
			m.endRestore(v, x.QueueType)
			return
		}
		err := c.Err
		if err == nil {
			err = (&restorer{m, v, loc + message.Loc(len(x.Items)-len(c.Buf))}).add(&item)
		}
		if err != nil {
			v.failRestore(&m.context, err)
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
	var item restoreplan.Item
	for c := (codec.Coder{Buf: items}); len(c.Buf) > 0 && c.Err == nil && item.Kind != restoreplan.ItemEnd; {
		item = restoreplan.Item{}
		item.Code(&c)
	}
	return item.Kind == restoreplan.ItemEnd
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
func (v *vhost) failRestore(cx *context, reason error) {
	v.Imported.Section = sectionBroken
	p := &vhostParameter{vhostParameterRow: vhostParameterRow{Vhost: v.Vhost, Component: componentRefusal, Value: reason.Error()}}
	v.parameters = append(v.parameters, p)
	cx.touch(p)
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

func (r *restorer) add(x *restoreplan.Item) error {
	switch x.Kind {
	case restoreplan.ItemCommand:
		return r.command(x)
	case restoreplan.ItemPiece:
		return r.piece(x)
	case restoreplan.ItemPosition:
		return r.position(x)
	case restoreplan.ItemSegment:
		return r.segment(x)
	case restoreplan.ItemMessage, restoreplan.ItemStreamed, restoreplan.ItemDelayed, restoreplan.ItemRetained, restoreplan.ItemUserRetained:
		return r.message(x)
	}
	return errItem
}

func (r *restorer) command(x *restoreplan.Item) error {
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
		return r.queue(y, reportAccess{ReportSet(x.Holds), ReportSet(x.Shuns)})
	case *entry.ExchangeDeclare:
		if !validName(y.Name) {
			return errItem
		}
		return r.change(cmd, 0)
	case *entry.QueueBind:
		return r.bind(y, ReportSet(x.Shuns))
	case *entry.ExchangeBind, *entry.QueuePause:
		return r.change(cmd, ReportSet(x.Shuns))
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
	v.insertPolicy(&r.m.context, at, p)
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
