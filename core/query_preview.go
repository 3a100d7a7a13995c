package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// PreviewRequest asks whether some commands of an anonymous session would change nothing.
type PreviewRequest struct {
	Vhost, VhostID string
	Session        uint64 // may be provisional
	Commands       []byte // encoded; at most PreviewBytes
	Now            int64  // cluster time, in Unix ms
	// ChecksBasis says that the caller compares Preview.Basis with the standby's position. An older node
	// does not, and would pass on an answer that a failover takes back.
	ChecksBasis bool
}

// PreviewBytes bounds the work of a preview: the size of its commands, together with that of the
// stored arguments to which they are compared.
const PreviewBytes = 8 << 10

// Preview is the answer to a PreviewRequest.
type Preview struct {
	// Supported is set if a node may ever answer the vhost's clients before their commands are in
	// the log.
	Supported bool
	// OK is set if every command would succeed and change nothing durable.
	OK bool
	// Counts has the messages and consumers for the reply to each QueueDeclare, in order.
	Counts [][2]uint32
	// Basis is 0 unless the group's replies wait for a standby. It is then an entry since which the
	// answer has not changed, so a standby that has this entry would give the same answer.
	Basis uint64
}

// Preview evaluates commands without applying them. It does not examine their channels, which the
// session's node knows. It answers only simple cases. In any other, OK is unset and the commands go
// through the log.
func (m *View) Preview(q PreviewRequest) (p Preview) {
	v := m.vhost[q.Vhost]
	waits := m.waitsForStandby()
	p.Supported = v != nil && v.ID == q.VhostID && m.has(feature.Preview) && !v.fragmented() && (!waits || q.ChecksBasis)
	if waits && m.basisFloor == 0 { // a machine that was just loaded does not know how new its state is
		return p
	}
	// A fenced cluster's state may be outdated, and a deferred command would change the answer before the client uses it.
	serves := m.link.Role != RoleStandby && !m.link.Fence.Holds()
	if !p.Supported || !serves || v.suspended() || len(v.deferred) > 0 {
		return p
	}
	if due := m.NextDeadline(); due != 0 && due <= q.Now { // the next Tick may expire or release messages
		return p
	}
	if s := m.session[q.Session]; !entry.IsProvisional(q.Session) && (s == nil || s.vhost != v || s.Failed) {
		return p
	}
	x := previewing{m: m, room: PreviewBytes - len(q.Commands), basis: m.basisFloor}
	x.session = &session{vhost: v, sessionRow: sessionRow{ID: q.Session}}
	for rest := q.Commands; len(rest) > 0; {
		cmd, next, err := entry.Next(rest)
		if err != nil || x.room < 0 || !x.changesNothing(cmd) {
			return p
		}
		rest = next
	}
	p.OK = true
	p.Counts = x.counts
	if waits {
		p.Basis = x.basis
	}
	return p
}

// changeSlots is the size of View.queuesChangedAt. Queues that share a slot only make each other's basis newer
// than necessary. A field in each queue would take 128 bytes, because a queue fills its allocation.
const changeSlots = 4096

// changeSlot returns the queue's index in View.queuesChangedAt. The factor keeps the first queues of vhosts apart.
func (q *queue) changeSlot() uint32 { return (q.Vhost*2531 + q.ID) % changeSlots }

// previewing is a Preview in progress, on a stand-in for the client's channel.
type previewing struct {
	channel
	m      *View
	room   int // the bytes that may still be compared
	counts [][2]uint32
	basis  uint64
}

// dependsOn records that the answer has read an object that an entry has changed.
func (p *previewing) dependsOn(index uint64) { p.basis = max(p.basis, index) }

func (p *previewing) changesNothing(cmd entry.Command) bool {
	v := p.session.vhost
	switch x := cmd.(type) {
	case *entry.ChannelOpen, *entry.ChannelClose, *entry.ConfirmSelect, *entry.Qos:
		return true
	case *entry.Bar:
		p.session.Barred = ReportSet(x.Reports)
		return true
	case *entry.AttachEarly:
		return v.MaxConnections == none && !x.Sole && !v.clientIDTaken(client{ClientID: x.ClientID}, nil)
	case *entry.Get:
		q := p.usable(x.Queue)
		return q != nil && q.stream == nil && q.Active == 0 && q.ready.Len() == 0 && p.admitted(q)
	case *entry.QueueDeclare:
		return p.declared(x)
	case *entry.ExchangeDeclare:
		old := v.exchange[x.Name]
		if old == nil || x.Name == "" {
			return false
		}
		p.dependsOn(old.changedAt)
		return x.Passive || (p.fits(old.Arguments) && accepted(v.checkExchangeDeclare(x, old)))
	case *entry.QueueBind:
		b := p.stored(&x.Binding, true)
		return b != nil && p.admitted(b.queue)
	case *entry.ExchangeBind:
		b := p.stored(&x.Binding, false)
		return b != nil && b.Shuns&^p.session.Barred == 0
	}
	return false
}

func accepted(code Code, _ string) bool { return code == CodeOK }

func (p *previewing) fits(arguments []byte) bool {
	p.room -= len(arguments)
	return p.room >= 0
}

// usable returns a queue if the session may use it, and if that would not renew its expiry.
func (p *previewing) usable(name string) *queue {
	q, code, _ := p.find(name)
	if code != CodeOK || q.set.Expires != none || q.Used != 0 || isReplies(name) {
		return nil
	}
	p.dependsOn(p.m.queuesChangedAt[q.changeSlot()])
	if q.stream != nil { // a stream's messages change another row
		p.dependsOn(p.m.index)
	}
	return q
}

// admitted reports whether admitUser would accept the session and change nothing.
func (p *previewing) admitted(q *queue) bool { return q.Holds == 0 && p.session.Barred&^q.Shuns == 0 }

func (p *previewing) declared(x *entry.QueueDeclare) bool {
	q := p.usable(x.Name)
	if q == nil || x.Generated {
		return false
	}
	p.counts = append(p.counts, [2]uint32{uint32(q.messages()), uint32(q.consumers.len())})
	q.vhost.giveType(x)
	return x.Passive || (p.fits(q.Arguments) && accepted(q.checkDeclare(x, p.session)))
}

// stored returns the existing binding that a command repeats, or nil.
func (p *previewing) stored(x *entry.Binding, toQueue bool) *binding {
	b, _, code, _ := p.channel.prepareBinding(x, toQueue)
	if code != CodeOK || Builtin(x.Source).Reports != 0 {
		return nil
	}
	old := p.session.vhost.binding[b.identity]
	if old != nil { // a standby with the binding has both of its ends
		p.dependsOn(old.changedAt)
	}
	return old
}
