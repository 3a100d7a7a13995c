package core

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A publish to more queues than one command can serve is admitted and confirmed as usual, and a task
// (teardown.go) enqueues it. The vhost's other commands wait meanwhile, so none overtakes the message.
// Each slice is a message with its own number and side rows, and all share the content.

// fanOut is the Command of a taskFanOut. The task's row also holds the references to the content.
type fanOut struct {
	Record []byte // a copy, because the state machine cannot read the log
	tracing
	Routes []byte // the ids of the queues, routeBytes each
}

const routeBytes = 4

// fanOutSlicesMax bounds the slices of one message however small the vhost's share is, because the
// task's large row is hashed after each.
const fanOutSlicesMax = 64

func (f *fanOut) encode() []byte {
	c := codec.Coder{Encoding: true}
	c.Bytes(&f.Record)
	f.tracing.code(&c)
	return append(c.Buf, f.Routes...)
}

// decodeFanOut decodes a task's Command without copying it, and parses its message into p.
func decodeFanOut(x *deferredRow, p *publication) (f fanOut, ok bool) {
	c := codec.Coder{Buf: x.Command}
	f.Record = c.View()
	f.tracing.code(&c)
	f.Routes = c.Buf
	if c.Err != nil || x.Cursor > uint64(f.queues()) || message.ParseRecord(f.Record, &p.record) != nil {
		return f, false
	}
	p.cmd.Record = f.Record
	p.loc = x.Loc
	p.parts = x.Parts
	p.messageMeta = messageMeta{ttl: none, body: p.record.BodySize}
	p.read(p.record.Properties, true)
	p.findKeys()
	p.traced = nil
	if f.Trace != "" {
		p.traced = &f.tracing
	}
	return f, true
}

func (f *fanOut) queues() int { return len(f.Routes) / routeBytes }

// queue returns the i-th queue of the message, or nil if it was deleted.
func (f *fanOut) queue(v *vhost, i uint64) *queue {
	return v.queue[binary.BigEndian.Uint32(f.Routes[i*routeBytes:])]
}

// mayFanOut reports whether a task may enqueue a publish that has just been routed, and that exceeds
// the work limit. Routing is not sliced, nor are the copies for streams, or a rejection by the queues
// that are full.
func (v *vhost) mayFanOut(cx *context, p *publication) bool {
	_, routed := v.router.Steps()
	unslicedFits := v.copySteps(v.rejecting+v.streams) <= cx.budget.message
	return p.divisible && routed && len(v.router.Held()) == 0 && unslicedFits && cx.has(feature.SlicedFanOut)
}

// needsFanOut reports whether an admitted publish is left to a task.
func (v *vhost) needsFanOut(cx *context, p *publication) bool {
	tooLarge := cx.steps+v.copySteps(weighCopies(len(p.routes), p.due)) > cx.budget.teardown
	return tooLarge && p.divisible && len(p.held) == 0 && cx.has(feature.SlicedFanOut)
}

// fanOutLater adds the task that enqueues a publish. Streams get the message r at once, because the
// restore of one vhost could not add a pending copy to a stream. with may be nil.
func (m *Machine) fanOutLater(v *vhost, p *publication, r ready.Ref, with *sideData) {
	f := fanOut{Record: p.cmd.Record, Routes: make([]byte, 0, len(p.routes)*routeBytes)}
	if p.traced != nil {
		f.tracing = tracing{Trace: p.traced.Trace, Origin: r.Number}
	}
	m.steps += len(p.routes) * stepsVisit
	var streams []uint32
	for _, id := range p.routes {
		if v.streams > 0 && v.queueByID(id).stream != nil {
			streams = append(streams, id)
		} else {
			f.Routes = binary.BigEndian.AppendUint32(f.Routes, id)
		}
	}
	if len(streams) > 0 {
		m.live.AddParts(p.parts)
		m.enqueueAll(v, streams, r, &p.messageMeta, with)
	}
	m.deferCommand(v, deferredRow{
		Session: teardownLine, task: task{Kind: taskFanOut, Subject: r.Number}, Command: f.encode(),
		Loc: p.loc, Size: uint32(len(p.cmd.Record)), Parts: p.parts,
	})
}

// fanOutSlice enqueues a task's message in as many queues as the work budget allows, and reports
// whether it has reached all.
func (m *Machine) fanOutSlice(x *deferredCommand) (done bool) {
	v, p := x.vhost, m.publish
	f, _ := decodeFanOut(&x.deferredRow, p) // cannot fail: the row is new, or was checked at its load
	p.due = m.dueOf(&p.record)
	end := uint64(f.queues())
	p.routes = p.routes[:0]
	for room := m.sliceLeft(); x.Cursor < end && (room > 0 || len(p.routes) <= f.queues()/fanOutSlicesMax); x.Cursor++ {
		m.steps += stepsVisit
		if q := f.queue(v, x.Cursor); q != nil {
			p.routes = append(p.routes, q.ID)
			room -= weighCopies(1, p.due)*stepsCopy + stepsRow + len(q.Arguments)/rowBytes + v.groupSteps()
		}
	}
	if len(p.routes) > 0 {
		m.live.AddParts(p.parts)
		with := p.sideData(&m.context, v)
		m.enqueueAll(v, p.routes, v.numberPublish(&m.context, p), &p.messageMeta, &with)
	}
	return x.Cursor == end
}

// firstTeardown returns the index of the first task that is not a fan-out, or -1. That task runs
// before the fan-outs ahead of it. Queues cannot deliver until it ends, and a message with a TTL of 0
// would expire unseen.
func (l line) firstTeardown() int {
	return slices.IndexFunc(l, func(x *deferredCommand) bool { return x.Kind != taskFanOut })
}

// fansOut reports whether the current work is a fan-out. Queues may then deliver, because no teardown
// is half done.
func (m *Machine) fansOut() bool { return m.resumed != nil && m.resumed.Kind == taskFanOut }

// pendingCopy is a message that a fan-out has yet to enqueue in a queue.
type pendingCopy struct {
	*publication
	number uint64
}

// pendingCopies returns the copies that the vhost's fan-outs have yet to make, with their queues.
func (v *vhost) pendingCopies() iter.Seq2[*queue, pendingCopy] {
	return func(yield func(*queue, pendingCopy) bool) {
		for _, x := range v.lines[teardownLine] {
			if x.Kind != taskFanOut {
				continue
			}
			c := pendingCopy{new(publication), x.Subject}
			f, _ := decodeFanOut(&x.deferredRow, c.publication)
			for i := x.Cursor; i < uint64(f.queues()); i++ {
				if q := f.queue(v, i); q != nil && !yield(q, c) {
					return
				}
			}
		}
	}
}
