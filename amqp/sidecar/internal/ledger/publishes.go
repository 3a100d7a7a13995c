package ledger

import (
	"iter"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// publish is an accepted message of the log.
type publish struct {
	channel     uint16
	offset      uint64 // of its last basic.publish
	frames      []frames.Frame
	missing     uint64       // bytes of the body; more than 0 if its first pieces have left the log
	transaction *transaction // a committed one, or nil
}

// publishesFrom yields the publishes that a node would take at or after an offset, without those of uncommitted transactions.
func (l *Ledger) publishesFrom(start uint64) iter.Seq[*publish] {
	return func(yield func(*publish) bool) {
		earlier := map[uint16][]frames.Frame{} // the frames of each channel's pieces
		var p *publish
		for offset, f := range l.framesFrom(l.StartOf(start)) {
			id := f.ID()
			switch {
			case id == wire.IDBasicPublish:
				p = &publish{channel: f.Channel, offset: offset, frames: []frames.Frame{*f}}
				continue
			case id == wire.IDChannelClose || id == wire.IDChannelCloseOk:
				delete(earlier, f.Channel)
				p = nil
				continue
			case p == nil || f.Channel != p.channel || (f.Type == wire.FrameMethod && id != exact.PieceID):
				p = nil
				continue
			}
			if !p.add(f, earlier) {
				continue
			}
			p.transaction = l.channels[p.channel].transactionAt(p.offset)
			if p.offset >= start && (p.transaction == nil || p.transaction.committed) && !yield(p) {
				return
			}
			p = nil
		}
	}
}

// add appends a frame of the message's content, and reports whether that is the last.
func (p *publish) add(f *frames.Frame, earlier map[uint16][]frames.Frame) (last bool) {
	p.frames = append(p.frames, *f)
	switch f.Type {
	case wire.FrameHeader:
		p.missing = f.BodySize()
		return p.missing == 0
	case wire.FrameBody:
		p.missing -= min(p.missing, uint64(len(f.Payload)))
		return p.missing == 0
	}
	last = !pieceOf(f).More
	all := append(earlier[p.channel], p.frames...)
	if !last {
		earlier[p.channel] = all
		return false
	}
	delete(earlier, p.channel)
	p.frames = all
	p.missing -= min(p.missing, uint64(len(pieceOf(f).Sections)))
	for i := range all {
		p.missing -= min(p.missing, uint64(len(pieceOf(&all[i]).Data)))
	}
	return true
}

// pieceOf returns an empty piece for any other frame.
func pieceOf(f *frames.Frame) (p exact.Piece) {
	if f.ID() == exact.PieceID {
		exact.DecodeArguments(f.Arguments(), &p) // the node refuses a malformed one
	}
	return p
}

// Count returns the number of publishes that a node would take at or after an offset.
func (l *Ledger) Count(start uint64) (count uint64) {
	if l.Published > start {
		for range l.publishesFrom(start) {
			count++
		}
	}
	return count
}

// CopyPublishes copies the publishes from an offset on to the ledger of a new session. Each message or transaction gets
// a fresh channel. It returns their number, and that of the publishes of which the new session could apply only a part.
func (l *Ledger) CopyPublishes(to *Ledger, start uint64) (copied, partial uint64) {
	open := map[uint16]*transaction{}
	end := func(channel uint16) {
		if open[channel] != nil {
			to.enterMethod(channel, &wire.TxCommit{})
		}
		if _, isOpen := open[channel]; isOpen {
			to.enterMethod(channel, &wire.ChannelClose{})
		}
	}
	incomplete := map[*transaction]bool{}
	for p := range l.publishesFrom(start) {
		if t := p.transaction; t != nil && (t.settles || t.from < start || p.missing > 0) {
			incomplete[t] = true
		}
	}
	for p := range l.publishesFrom(start) {
		t := p.transaction
		if p.missing > 0 || incomplete[t] {
			partial++
			continue
		}
		if t == nil || t != open[p.channel] {
			end(p.channel)
			open[p.channel] = t
			to.enterMethod(p.channel, &wire.ChannelOpen{})
			if t != nil {
				to.enterMethod(p.channel, &wire.TxSelect{})
			}
		}
		to.enterMandatory(p)
		copied++
	}
	for _, channel := range slices.Sorted(maps.Keys(open)) {
		end(channel)
	}
	return copied, partial
}

// enterMandatory enters a publish as mandatory. Otherwise nobody would learn that its queue is missing.
func (l *Ledger) enterMandatory(p *publish) {
	for i := range p.frames {
		f := &p.frames[i]
		var m wire.BasicPublish
		if f.ID() == wire.IDBasicPublish && m.Decode(f.Arguments()) == nil {
			m.Mandatory = true
			l.enterMethod(p.channel, &m)
		} else {
			l.enter(f, true)
		}
	}
}

func (l *Ledger) enterMethod(channel uint16, m wire.Method) {
	l.enter(new(frames.First(wire.AppendMethod(nil, channel, m))), true)
}

// HandOver drops the log after CopyPublishes has taken care of it.
func (l *Ledger) HandOver() { l.drop(l.End) }
