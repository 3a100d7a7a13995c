package session

import (
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file answers the steps that change nothing durable without waiting for the log. early_log.go
// submits their records later. DESIGN.md explains both.

const (
	// barrierBursts is the number of submits that end with a barrier, after a step that could be
	// early. So a client that only publishes or consumes causes no barriers.
	barrierBursts = 4
	// earlyBatch is the number of steps of one read burst beyond which all go through the log.
	earlyBatch = 64
)

// early is the state of a session whose steps may be answered early.
type early struct {
	unlogged

	// These belong to the goroutine that calls the command methods.
	asked    []byte // the encoded steps of this burst, while all of them could be early
	askedN   int
	channels map[uint16]channelUse // the open channels
	sent     uint64                // the number of the last barrier
	needed   uint64                // the first barrier that follows all submitted commands; it may be unsent
	opened   uint64                // the first barrier that follows all submitted ChannelOpens
	bursts   int                   // the submits that will still get a barrier

	// These are guarded by group.mu.
	passed   uint64          // the last barrier whose reply has arrived
	holdings core.Holdings   // as of that barrier
	failed   map[uint16]bool // the channels that the state machine has closed
	off      bool            // no further step is answered early
	closes   []awaitedClose
	progress task.Signal // wakes Close when a barrier has passed
}

// channelUse says how the earlier commands on a channel restrict its early answers.
type channelUse uint8

const (
	channelOpen    channelUse = 1 << iota
	channelBusy               // it may have consumers, deliveries or a transaction
	channelLimited            // it may have a global prefetch, whose removal causes deliveries
)

// after returns the channel's use after a command that is not an empty get.
func (u channelUse) after(cmd entry.Command) channelUse {
	switch x := cmd.(type) {
	case *entry.ChannelOpen:
		return u | channelOpen
	case *entry.ChannelClose:
		return 0
	case *entry.Qos:
		if x.Global {
			return u | channelLimited
		}
	case *entry.Consume, *entry.Get, *entry.Browse, *entry.TxSelect, *entry.Reinstate:
		return u | channelBusy
	}
	return u
}

// allows reports whether a step on the channel is known to succeed without moving a message.
func (u channelUse) allows(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.Bar:
		return true
	case *entry.ChannelOpen:
		return u == 0
	case *entry.ChannelClose, *entry.ConfirmSelect:
		return u&(channelOpen|channelBusy) == channelOpen
	case *entry.Qos:
		return u&channelOpen != 0 && (u&channelBusy == 0 || (u&channelLimited == 0 && !x.Global))
	}
	return u&channelOpen != 0
}

func (e *early) setUse(channel uint16, u channelUse) {
	if u == 0 {
		delete(e.channels, channel)
	} else {
		e.channels[channel] = u
	}
}

// earlyStep describes a command for the case that it is answered early.
type earlyStep struct {
	cmd    entry.Addressed
	reads  bool                 // the answer depends on the group's state
	silent bool                 // the client wants no reply
	record *entry.AnsweredEarly // nil if the log needs none
}

// earlyStepOf reports whether a command is of a kind that may be answered early.
func earlyStepOf(cmd entry.Addressed) (step earlyStep, ok bool) {
	switch x := cmd.(type) {
	case *entry.Bar:
		step.silent = true
	case *entry.ChannelOpen:
		step.record = &entry.AnsweredEarly{}
	case *entry.ChannelClose:
		step = earlyStep{silent: !x.Reply, record: &entry.AnsweredEarly{}}
	case *entry.ConfirmSelect:
		step = earlyStep{silent: x.NoWait, record: &entry.AnsweredEarly{}}
	case *entry.Qos:
		step.record = &entry.AnsweredEarly{Count: x.Prefetch, Global: x.Global}
	case *entry.Get:
		step = earlyStep{reads: true, record: &entry.AnsweredEarly{Count: 1, Queue: x.Queue}}
	case *entry.QueueDeclare:
		step = earlyStep{reads: true, silent: x.NoWait}
		if !x.Passive {
			step.record = &entry.AnsweredEarly{Count: 1}
		}
	case *entry.ExchangeDeclare:
		step = earlyStep{reads: true, silent: x.NoWait}
	case *entry.QueueBind:
		if Announces(x.Source) {
			return step, false
		}
		step = earlyStep{reads: true, silent: x.NoWait}
	case *entry.ExchangeBind:
		if Announces(x.Source) {
			return step, false
		}
		step = earlyStep{reads: true, silent: x.NoWait}
	default:
		return step, false
	}
	step.cmd = cmd
	if step.record != nil {
		step.record.Channel = channelOf(cmd)
		step.record.Command = cmd.Kind()
	}
	return step, true
}

// askEarly keeps a command until the end of the burst if it could be answered early, and reports
// whether it has done so.
func (s *Session) askEarly(cmd entry.Addressed) bool {
	e := s.early
	if e == nil {
		return false
	}
	if _, ok := earlyStepOf(cmd); !ok {
		return false
	}
	e.bursts = barrierBursts
	if s.n > 0 || e.askedN == earlyBatch || len(e.asked) > core.PreviewBytes {
		return false
	}
	e.asked = entry.Append(e.asked, cmd)
	e.askedN++
	s.behind = true
	return true
}

// askedSteps decodes the burst's steps.
func (e *early) askedSteps() (steps []earlyStep) {
	for rest := e.asked; len(rest) > 0; {
		var cmd entry.Command
		cmd, rest, _ = entry.Next(rest) // askEarly has encoded it
		step, _ := earlyStepOf(cmd.(entry.Addressed))
		steps = append(steps, step)
	}
	return steps
}

func (e *early) forgetAsked() {
	e.asked = nil
	e.askedN = 0
}

// endBurst answers the burst's steps early, or else encodes them for the log.
func (s *Session) endBurst() {
	if s.exact != nil {
		s.exact.beginSubmit()
	}
	e := s.early
	if e == nil {
		return
	}
	if e.askedN > 0 && !s.answerEarly() {
		s.catchUp()
	}
	if s.n == 0 {
		return
	}
	e.needed = e.sent + 1
	if e.bursts > 0 {
		e.bursts--
		e.sent++
		s.buf = entry.Append(s.buf, &entry.Barrier{Ref: s.ref(0), Number: e.sent})
		s.n++
	}
}

// answerEarly answers all steps of the burst or none, and reports which.
func (s *Session) answerEarly() bool {
	e, g := s.early, s.group
	invariant.Check(s.n == 0, "an early answer would overtake a command for the log")
	steps := e.askedSteps()
	g.mu.Lock()
	id := s.id
	uses := s.usesAfter(steps)
	settled := e.passed >= e.needed
	g.mu.Unlock()
	if uses == nil || s.err != nil || s.hasLimits() || e.full() {
		return false
	}
	var preview core.Preview
	if slices.ContainsFunc(steps, func(x earlyStep) bool { return x.reads }) {
		if preview = s.preview(id, e.asked); !preview.OK {
			return false
		}
	}
	// The reply to a reopened channel would release an awaited close before the standby has its publishes.
	if waits, safe := g.survivesFailover(&preview); !safe || (waits && !settled) {
		return false
	}
	// The records must exist before the client can act on the replies.
	e.mu.Lock()
	defer e.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.usesAfter(steps) == nil { // a channel or the session may have failed during the preview
		return false
	}
	for channel, u := range uses {
		e.setUse(channel, u)
	}
	for _, step := range steps {
		e.keep(step)
		s.replyEarly(step, &preview)
	}
	g.scheduleRecords(s)
	g.deliver(s)
	e.forgetAsked()
	return true
}

func (s *Session) preview(id uint64, commands []byte) core.Preview {
	return s.group.submitter.Preview(s.previewRequest(id, commands))
}

func (s *Session) previewRequest(id uint64, commands []byte) core.PreviewRequest {
	return core.PreviewRequest{Vhost: s.vhost, VhostID: s.home.ID, Session: id, Commands: commands, ChecksBasis: true}
}

// survivesFailover reports whether the group's replies wait for a standby, and whether an early answer is safe.
// Without this check, a client could rely on a queue or a count that the promoted standby lacks. The preview is
// empty for a step that reads nothing. No lock may be held.
func (g *group) survivesFailover(preview *core.Preview) (waits, safe bool) {
	waits, has := g.o.StandbyHas(g.id, preview.Basis)
	waits = waits || preview.Basis != 0 // the replica can be ahead of this node's gate
	return waits, has || !waits
}

// hasLimits reports whether other nodes count the connections or channels of the session's user.
func (s *Session) hasLimits() bool {
	return s.access != nil && (s.access.Limits().Connections >= 0 || s.access.Limits().Channels >= 0)
}

// mayBeEarly reports whether the session is in order, and a barrier follows its last command.
// group.mu is held.
func (s *Session) mayBeEarly() bool {
	return !s.early.off && !s.disconnected && s.group.sessions[s.id] == s && s.early.needed <= s.early.sent
}

// usesAfter returns the uses of the steps' channels after early answers, or nil if the session or a
// channel rules those out. group.mu is held.
func (s *Session) usesAfter(steps []earlyStep) map[uint16]channelUse {
	e := s.early
	if !s.mayBeEarly() || e.passed < e.opened { // the reply to an open would release an awaited close
		return nil
	}
	settled := e.passed >= e.needed
	uses := map[uint16]channelUse{}
	for _, step := range steps {
		channel := channelOf(step.cmd)
		u, known := uses[channel]
		if !known {
			u = e.channels[channel]
		}
		if settled && e.holdings < core.HoldsMessages {
			u &^= channelBusy
		}
		kind := step.cmd.Kind()
		if !u.allows(step.cmd) || (e.failed[channel] && u != 0) || (!settled && kind != entry.KindChannelClose) {
			return nil
		}
		if kind != entry.KindGet {
			u = u.after(step.cmd)
		}
		uses[channel] = u
	}
	return uses
}

// awaitedClose is the reply to the close of a channel, which waits for the channel's last commands.
type awaitedClose struct {
	barrier uint64
	reply   Event
}

// replyEarly adds a step's reply to the pending events. group.mu is held.
func (s *Session) replyEarly(step earlyStep, preview *core.Preview) {
	e := s.early
	reply := s.earlyReply(step, preview)
	if reply.Command == entry.KindChannelOpen {
		delete(e.failed, reply.Channel)
	}
	switch {
	case step.silent:
	case e.passed < e.needed:
		invariant.Check(reply.Command == entry.KindChannelClose, "a step is answered before the earlier commands are applied")
		e.closes = append(e.closes, awaitedClose{e.needed, reply})
	default:
		s.pending = append(s.pending, reply)
	}
}

// earlyReply returns the reply to a step, and consumes its part of the preview.
func (s *Session) earlyReply(step earlyStep, preview *core.Preview) Event {
	reply := Event{Kind: core.EffectReply, Command: step.cmd.Kind(), Channel: channelOf(step.cmd), Session: s.id, Epoch: s.epoch}
	switch x := step.cmd.(type) {
	case *entry.Get:
		reply.Kind = core.EffectGetEmpty
	case *entry.QueueDeclare:
		reply.Name = x.Name
		reply.Messages = preview.Counts[0][0]
		reply.Consumers = preview.Counts[0][1]
		preview.Counts = preview.Counts[1:]
	}
	return reply
}

// IsEarlyBarrier reports whether an event is the reply to a barrier that only permits early answers.
func IsEarlyBarrier(e *Event) bool {
	return e.Command == entry.KindBarrier && e.Kind == core.EffectReply && e.Request != drainBarrier
}

// observe follows a session's replies and refusals from the log. It reports whether the event is a
// barrier's, which the endpoint must not get. g.mu is held.
func (g *group) observe(s *Session, event *Event) (barrier bool) {
	e := s.early
	switch {
	case event.Kind == core.EffectRefused:
		e.failed[event.Channel] = true
		e.off = e.off || event.Code.Hard()
	case event.Command == entry.KindChannelOpen:
		delete(e.failed, event.Channel)
		// A gate that has just begun to hold barriers lets this reply overtake them.
		g.releaseCloses(s, func(c awaitedClose) bool { return c.reply.Channel == event.Channel })
	case event.Command == entry.KindBarrier:
		invariant.Check(event.Request > e.passed, "the barriers of a session have passed out of order")
		e.passed = event.Request
		e.holdings = core.Holdings(event.Count)
		g.releaseCloses(s, func(c awaitedClose) bool { return c.barrier <= e.passed })
		e.progress.Wake()
		return true
	}
	return false
}

func (g *group) releaseCloses(s *Session, due func(awaitedClose) bool) {
	for _, c := range s.early.closes {
		if due(c) {
			g.gather(s, []Event{c.reply})
		}
	}
	s.early.closes = slices.DeleteFunc(s.early.closes, due)
}
