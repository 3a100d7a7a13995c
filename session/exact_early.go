package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// An exact session answers the same steps early as an anonymous one, but singly. Its endpoint decides when,
// because only the endpoint knows which replies the client has.

type earlyMode uint8

const (
	earlyOff      earlyMode = iota
	earlyTried              // the step is answered early if possible
	earlyRepeated           // an earlier connection has answered the step
)

type exactEarly struct {
	mode  earlyMode
	bar   []byte // the step's encoded entry.Bar, if it has one
	reply *Event
	uses  map[uint16]channelUse
}

func (e *exactEarly) setUse(channel uint16, u channelUse) {
	if e.uses == nil {
		e.uses = map[uint16]channelUse{}
	}
	e.uses[channel] = u
	if u == 0 {
		delete(e.uses, channel)
	}
}

// AnswerEarly calls step, which encodes one request. If that needs no log entry, it returns the reply, and the
// session's buffer has only a record of the request. All earlier commands must have been applied.
func (x *Exact) AnswerEarly(step func()) *Event {
	x.run(earlyTried, step)
	return x.reply
}

// Repeat calls step, which encodes a request that was answered early, and keeps only its record.
func (x *Exact) Repeat(step func()) { x.run(earlyRepeated, step) }

func (x *Exact) run(mode earlyMode, step func()) {
	x.mode = mode
	x.bar = x.bar[:0]
	x.reply = nil
	step()
	x.mode = earlyOff
}

// replace returns the command to encode for an accepted one: itself, its record, or nil.
func (x *Exact) replace(cmd entry.Addressed) entry.Addressed {
	channel := channelOf(cmd)
	use := x.uses[channel]
	if x.mode != earlyOff && cmd.Kind() == entry.KindBar {
		x.bar = entry.Append(x.bar, cmd)
		return cmd
	}
	mode := x.mode
	x.mode = earlyOff
	step, ok := earlyStepOf(cmd)
	early := ok && (mode == earlyRepeated || (mode == earlyTried && !step.silent && use.allows(cmd) && x.answer(step)))
	if !early || cmd.Kind() != entry.KindGet {
		x.setUse(channel, use.after(cmd))
	}
	if !early {
		return cmd
	}
	if declare, ok := cmd.(*entry.QueueDeclare); ok {
		if step.record == nil {
			step.record = &entry.AnsweredEarly{Ref: entry.Ref{Channel: channel}, Command: cmd.Kind()}
		}
		step.record.Queue = declare.Name
	}
	if step.record == nil {
		return nil
	}
	return step.record
}

// answer sets the reply to a step, and reports false if the step must go through the log.
func (x *Exact) answer(step earlyStep) bool {
	s := x.session
	if s.err != nil || s.hasLimits() {
		return false
	}
	var preview core.Preview
	if step.reads {
		request := s.previewRequest(s.id, entry.Append(x.bar, step.cmd))
		if len(request.Commands) > core.PreviewBytes {
			return false
		}
		if preview = s.group.submitter.Preview(request); !preview.OK {
			return false
		}
	}
	if _, safe := s.group.survivesFailover(&preview); !safe {
		return false
	}
	x.reply = new(s.earlyReply(step, &preview))
	return true
}
