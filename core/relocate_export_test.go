package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/streamcopy"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// DescribeCopy lists every row and message of a vhost's copy, without the ids that differ between
// groups. It finds the rows as the fingerprint does, so it exposes any table that a move fails to
// copy.
func DescribeCopy(m *Machine, k entry.CopyKey, read func(message.Loc, uint32) []byte) []string {
	d := description{m: m, v: m.copyBy(k), read: read}
	var current *vhost
	m.each(func(o object) {
		switch x := o.(type) {
		case *vhost:
			current = x
		case *session:
			current, d.session = x.vhost, x
		case *encodedAnnotations:
			current = x.vhost
			o = x.vhost.annotationsOf(x.Number)
		case *delayed:
			current = x.vhost
		case *traced: // a group may drop a trace at any time
			current = nil
		}
		if current == d.v {
			d.object(o)
		}
	})
	slices.Sort(d.lines)
	return d.lines
}

type description struct {
	m       *Machine
	v       *vhost
	session *session
	read    func(message.Loc, uint32) []byte
	lines   []string
}

func (d *description) add(values ...any) { d.lines = append(d.lines, fmt.Sprintf("%+v", values)) }

func (d *description) name(id uint64) string {
	if s := d.m.session[id]; s != nil && s.vhost == d.v {
		return s.principal() + "/" + s.Key
	}
	return fmt.Sprint(id)
}

func (d *description) message(r ready.Ref, parts ...message.Part) string {
	text := fmt.Sprintf("#%d %b %q", r.Number, r.Flags, d.read(message.Loc(r.Loc), r.Size))
	for _, x := range slices.Concat(parts, d.v.partsOf(&r)) {
		text += fmt.Sprintf(" %q", d.read(x.Loc, x.Size))
	}
	return text
}

// encoded returns a row without its locations and its first field, which is its vhost or session.
func encoded(r codable) string {
	c := codec.Coder{Encoding: true, Hashing: true}
	r.code(&c)
	c.Encoding = false
	c.U64(new(uint64))
	return fmt.Sprintf("%T %q", r, c.Buf)
}

func (d *description) object(o object) {
	switch x := o.(type) {
	case *vhost:
		row := x.vhostRow
		row.Remains = nil
		row.Busy = 0
		row.copyRow = copyRow{}
		row.Origin = originRow{}
		d.add(encoded(&row))
	case *queue:
		row := x.queueRow
		row.Owner, row.Maker = 0, 0
		row.Used, row.Behind = 0, false // elections and restarts set these in a paused vhost too
		row.Excused, row.ExcusedLag = 0, 0
		row.reserveRow = reserveRow{}
		row.GroupTurns = min(row.GroupTurns, 1) // message groups get new turns
		d.add(encoded(&row), d.name(x.Owner), d.name(x.Maker), *x.set)
		x.ready.Each(func(r ready.Ref) { d.add(x.Name, d.message(r)) })
		x.notes.Each(func(n ready.Note) { d.add(x.Name, n.Number, n.Expires, n.Body, n.Group) })
	case *consumer:
		row := x.consumerRow
		row.Session = 0
		d.add(encoded(&row), d.name(x.Session))
	case *delayed:
		row := x.delayedRow
		row.Annotations.Vhost = 0
		d.add(encoded(&row), d.message(x.ref(), x.Parts...))
	case *session:
		row := x.sessionRow
		row.Vhost = 0
		row.FirstID = 0
		row.Left, row.Renewed = 0, 0
		row.Takeovers = slices.Clone(row.Takeovers)
		for i := range row.Takeovers {
			row.Takeovers[i].Answered = false // a replaced connection may answer in a paused vhost too
		}
		d.add(encoded(&row))
	case *channel:
		moved := &channel{channelRow: x.channelRow}
		d.add(d.name(x.Session), x.Number, d.message(ready.Ref{}, x.Parts[:x.KeptParts]...)) // the client resends the others
		moved.Parts = nil
		moved.PartBytes = 0
		moved.Pending = slices.Clone(x.Pending)
		for i, p := range x.Pending {
			moved.Pending[i].Annotations.Vhost = 0
			d.add(d.name(x.Session), x.Number, i, d.message(ready.Ref{Loc: uint64(p.Loc), Size: p.Size}, p.Parts...))
		}
		d.add(encoded(moved), d.name(x.Session))
		x.flight.Each(func(tag uint64, r *ledger.Record) {
			d.add(d.name(x.Session), x.Number, tag, r.Queue, r.Consumer, d.message(r.Ref))
		})
	case *page:
		moved := *x
		effects, _ := x.appendEffects(nil)
		for _, e := range effects {
			if e.Kind == EffectReading && e.Tag != 0 {
				d.add("a reader's stream is in its own vhost", e.Tag>>32 == uint64(d.v.Vhost))
			}
		}
		moved.renumberStreams(effects, 0)
		d.add(encoded(&moved))
	case *streamState:
		if x.queue.set.MaxAge == none { // retention continues in a paused vhost
			row := x.streamRow
			row.Home = cmp.Or(row.Home, row.Vhost)
			d.add(encoded(&row), x.bytes, x.count)
		}
	case *closedSegment:
		if d.v.queue[x.Queue].set.MaxAge == none { // the tests' messages have no true stamps
			d.add("*core.closedSegment", x.Queue, x.First, x.Next, x.Bytes)
		}
	case *position:
		d.add("*core.position", x.Queue, x.Name, x.Place, x.Missed, x.Reader) // the turn of a cancelled reader ends in a paused vhost too
	case *storedKey:
		if x.cache.size > 0 && (x.Number != 0 || x.Expires == 0) { // Ticks free the others in a paused vhost too
			d.add(encoded(x))
		}
	case *deferredCommand:
		if !x.Kind.holdsTimers() { // an election starts these passes in each copy
			d.add(encoded(x))
		}
	case *storedMessage:
		row := x.storedMessageRow
		if row.Due = 0; x.Will != nil || x.Due == 0 { // in a paused vhost too, elections postpone wills, and retained messages expire
			d.add(encoded(&row), d.message(ready.Ref{Loc: uint64(x.Loc), Size: x.Size}, x.Parts...))
		}
	case *window:
		if d.m.bounds.groupIDs == ourBounds.groupIDs { // otherwise one copy evicts the other's
			d.add(d.name(x.Session), x.Stamp, d.session.mask(clone(x.Digests)))
		}
	default:
		d.add(encoded(o))
	}
}

// The exported state of a moving vhost is stored in logs, so its format is pinned like that of
// rows.
func TestExcerptsLookAsTheirFormatSays(t *testing.T) {
	m := populated(t)
	// Before exact topics, a retained message was named by its routing key. Those rows still move.
	retained := m.vhost["topics"].retained.seek("")
	retained.Name = nameByKey("", "q")
	var now strings.Builder
	level := m.header.Level
	m.header.Level = uint64(feature.ExactResume) - 1 // the vhost's row has no origin yet
	older := &exporter{Coder: codec.Coder{Encoding: true}, m: &m.View, v: m.vhosts[0], at: &entry.CopyCursor{}}
	older.vhost()
	fmt.Fprintf(&now, "section 0 %x\n", older.Buf)
	m.header.Level = level
	for number, s := range sections {
		if number == 4 { // before streams could move, the row of their queue stood alone
			m.header.Level = uint64(feature.StreamPositions) - 1
			older = &exporter{Coder: codec.Coder{Encoding: true}, m: &m.View, v: m.vhosts[0], at: &entry.CopyCursor{Section: 4}}
			older.queues()
			fmt.Fprintf(&now, "section 4 %x\n", older.Buf)
			m.header.Level = level
		}
		e := &exporter{Coder: codec.Coder{Encoding: true}, m: &m.View, v: m.vhosts[0], at: &entry.CopyCursor{Section: uint8(number)}}
		e.Move = 1
		s.export(e)
		if number > sectionOfContents+4 { // the sections of subscriber sessions
			e.v = m.vhost["topics"]
			*e.at = entry.CopyCursor{Section: uint8(number)}
			s.export(e)
		}
		fmt.Fprintf(&now, "section %d %x\n", number, e.Buf)
	}
	var kept codec.Coder
	kept.Encoding = true
	(&keptPart{300, []message.Part{{Loc: 301, Size: 302}}}).code(&kept)
	fmt.Fprintf(&now, "a kept piece %x\n", kept.Buf)
	part := StreamPart{Staged: 1, Queue: 2, Gone: true, Floor: 3, First: 4, Bytes: 5, Messages: []streamcopy.Message{
		{Offset: 6, Stamp: 7, Pieces: []message.Part{{Loc: 8, Size: 9}}, Content: []byte("record")},
	}}
	fmt.Fprintf(&now, "a part of a stream %x\n", part.State())
	golden.Check(t, "testdata/excerpts.golden", now.String())
}
