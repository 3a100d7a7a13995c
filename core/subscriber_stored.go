package core

import (
	"iter"
	"strings"

	"github.com/RaduBerinde/btreemap"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
)

// Retained messages and wills are stored outside queues, under a name. Their contents stay in the
// log, like those of queued messages.

type storedMessageRow struct {
	Vhost   uint32
	ID      uint64 // from vhostRow.Delayed
	Version uint64 // from the same counter; rises when a retained message is replaced
	Name    string
	Due     int64 // when a retained message expires or a will is published, Unix ms; 0 for no deadline
	Loc     message.Loc
	Size    uint32
	Body    uint64 // bytes
	Parts   []message.Part
	Will    *willRow // nil for a retained message

	// Principal is the user to whose quota the message counts. It is "" for a message that was stored
	// without feature.UserQuotas.
	Principal string

	// Rivals has the digests of the topics that share the key of a message that is retained under its
	// key, and that have had a later retained publish. The message is out of date if its topic is one.
	Rivals []uint64
}

// storedMessage is a retained message or a will.
type storedMessage struct {
	meta
	storedMessageRow
	vhost *vhost
	timer timer
}

func (x *storedMessage) key(dst []byte) []byte {
	return codec.Key(dst, tableStored, uint64(x.Vhost), x.ID)
}

func (x *storedMessageRow) code(c *codec.Coder) {
	c.U32(&x.Vhost)
	c.U64(&x.ID)
	c.U64(&x.Version)
	c.Text(&x.Name)
	c.I64(&x.Due)
	if !c.Hashing {
		c.U64((*uint64)(&x.Loc))
	}
	c.U32(&x.Size)
	c.U64(&x.Body)
	c.Parts(&x.Parts)
	isWill := x.Will != nil
	c.Bool(&isWill)
	if isWill {
		codec.Allocated(&x.Will).code(c)
	}
	if c.Tail(x.Principal != "" || len(x.Rivals) > 0) {
		c.Text(&x.Principal)
	}
	if c.Tail(len(x.Rivals) > 0) {
		c.U64s(&x.Rivals)
	}
}

// bytes returns the size of the message in the log, with its topic and properties.
func (x *storedMessageRow) bytes() int64 {
	sum := int64(x.Size)
	for _, p := range x.Parts {
		sum += int64(p.Size)
	}
	return sum
}

func (x *storedMessageRow) visit(visit func(message.Loc, uint32)) {
	visit(x.Loc, x.Size)
	visitParts(x.Parts, visit)
}

// storedMessages holds a vhost's retained messages, or its wills.
type storedMessages struct {
	series[*storedMessage]
	byName storedIndex // nil before the first message

	// Invariant: bytes is the size of all messages, and usage has the share of each principal that
	// has any.
	bytes int64
	usage map[string]usage
}

// storedIndex is a B-tree. If a field named its generic type, Go would compile the tree again for
// each package that uses a Machine.
type storedIndex interface {
	Len() int
	Get(name string) (string, *storedMessage, bool)
	ReplaceOrInsert(name string, x *storedMessage) (string, *storedMessage, bool)
	Delete(name string) (string, *storedMessage, bool)
}

// ascend returns the messages whose names are not below from, in order. The list must not be empty.
func (l *storedMessages) ascend(from string) iter.Seq2[string, *storedMessage] {
	return func(yield func(string, *storedMessage) bool) {
		l.byName.(*btreemap.BTreeMap[string, *storedMessage]).AscendFunc(btreemap.GE(from), btreemap.Max[string](), yield)
	}
}

// find returns the message with a name, or nil.
func (l *storedMessages) find(name string) (x *storedMessage) {
	if l.byName != nil {
		_, x, _ = l.byName.Get(name)
	}
	return x
}

// seek returns the first message whose name is not below from, or nil. The list must not be empty.
func (l *storedMessages) seek(from string) *storedMessage {
	for _, x := range l.ascend(from) {
		return x
	}
	return nil
}

func (x *storedMessage) list() *storedMessages {
	if x.Will != nil {
		return &x.vhost.wills
	}
	return &x.vhost.retained
}

func (v *vhost) eachStored(visit func(*storedMessage)) {
	v.retained.each(visit)
	v.wills.each(visit)
}

func (v *vhost) indexStored(row storedMessageRow) *storedMessage {
	x := &storedMessage{storedMessageRow: row, vhost: v}
	x.timer = timer{Table: tableStored, Vhost: v.Vhost, ID: row.ID, Owner: x}
	l := x.list()
	if l.byName == nil {
		const degree = 16
		l.byName = btreemap.New[string, *storedMessage](degree, strings.Compare)
	}
	l.add(x)
	l.count(&x.storedMessageRow, 1)
	l.byName.ReplaceOrInsert(x.Name, x)
	return x
}

// store adds a retained message or a will. It replaces old, which may be nil.
func (v *vhost) store(cx *context, row storedMessageRow, old *storedMessage) {
	cx.steps += stepsObject
	v.Delayed++
	cx.touch(v)
	row.Vhost = v.Vhost
	row.ID = v.Delayed
	row.Version = v.Delayed
	cx.holdContent(&row)
	if old == nil {
		cx.touch(v.indexStored(row))
		return
	}
	cx.releaseContent(&old.storedMessageRow)
	row.ID = old.ID
	row.Name = old.Name // shares its memory with the index
	old.list().count(&row, 1)
	old.list().count(&old.storedMessageRow, -1)
	old.storedMessageRow = row
	cx.touch(old)
}

func (cx *context) holdContent(x *storedMessageRow) {
	cx.steps += len(x.Parts) * stepsVisit
	cx.live.Add(uint64(x.Loc), x.Size)
	cx.live.AddParts(x.Parts)
}

func (cx *context) releaseContent(x *storedMessageRow) {
	cx.steps += len(x.Parts) * stepsVisit
	cx.live.Remove(uint64(x.Loc), x.Size)
	cx.live.RemoveParts(x.Parts)
}

func (x *storedMessage) drop(cx *context) {
	cx.steps += stepsObject
	cx.releaseContent(&x.storedMessageRow)
	x.gone = true
	x.list().byName.Delete(x.Name)
	x.list().count(&x.storedMessageRow, -1)
	x.list().tidy()
	cx.touch(x)
}

// drainStored frees the retained messages and wills of a deleted vhost, and reports whether none
// is left.
func (m *Machine) drainStored(v *vhost) bool {
	for _, l := range [...]*storedMessages{&v.wills, &v.retained} {
		for ; l.len() > 0; m.clearLeft-- {
			if m.clearLeft <= 0 || m.sliceSpent() {
				return false
			}
			l.newest().drop(&m.context)
		}
	}
	return true
}

func (x *storedMessage) timing() *timer { return &x.timer }

// deadline implements timed. Retained messages expire even while their vhost moves, so that
// pausing the vhost need not visit them.
func (x *storedMessage) deadline() int64 {
	if x.Will != nil && x.vhost.suspended() {
		return 0
	}
	return x.Due
}

func (x *storedMessage) isDue(now int64) bool { return x.Due != 0 && x.Due <= now }

func (x *storedMessage) due(m *Machine) {
	if !x.gone && x.Will != nil && x.isDue(m.header.Stamp) {
		x.excuseWill(&m.context)
	}
	if x.gone || !x.isDue(m.header.Stamp) {
		return
	}
	if x.Will == nil {
		m.observeUnretained(x, IncidentExpired, "no longer retained, because it expired")
	} else if !x.vhost.Deleted {
		m.publishWill(x)
	}
	x.drop(&m.context)
}
