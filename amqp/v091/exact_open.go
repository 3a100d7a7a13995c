package v091

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// This file has the handshake of an exact session. amqp/sidecar/DESIGN.md has the design notes.

const (
	// memoBytesMax limits the state that a client returns when it resumes.
	memoBytesMax = 2 << 20
	// helloTextBytes is the longest seed or name of a well-formed hello.
	helloTextBytes = 1024
	// largestFrameBytes is the most that any node negotiates. An exact session may have begun at such a node.
	largestFrameBytes = 1 << 20
	// exactHeartbeat makes the broker send a frame every second, whatever the application has negotiated.
	exactHeartbeat = 2 * time.Second
	// sidecarHeartbeat applies to a session whose application has no heartbeats. The broker's own frames keep
	// TCP's keepalive from running, which would end a direct connection to a dead host after about 150 seconds.
	sidecarHeartbeat = 70 * time.Second
)

// greeting is a client's request for an exact session.
type greeting struct {
	exact.Hello
	memos     map[uint16][]byte
	memoBytes int
	requests  map[uint16]exact.Requests
	request   session.Exact
	role      string // that a ticket has proved
}

// greet handles a frame of the extension before connection.open.
func (r *receiver) greet(f *wire.Frame) *fault {
	g := r.greeting
	var memo exact.Memo
	var requests exact.Requests
	switch {
	case g == nil:
		r.greeting = &greeting{memos: map[uint16][]byte{}, requests: map[uint16]exact.Requests{}}
		if exact.Decode(f, &r.greeting.Hello) && max(len(r.greeting.Seed), len(r.greeting.Name)) <= helloTextBytes {
			r.world.Heartbeats(r.heartbeat, exactHeartbeat)
			return nil
		}
	case r.authErr != nil: // the client has not logged in, so nothing is kept for it
		return nil
	case exact.Decode(f, &requests):
		if requests.Channel <= r.channelMax {
			g.requests[requests.Channel] = requests
		}
		return nil
	case exact.Decode(f, &memo):
		if memo.Key > uint64(r.channelMax) {
			return refuse(core.CodeNotAllowed, 0, "channel %d is open, but this node's channel-max is %d", memo.Key, r.channelMax)
		}
		g.memoBytes += len(f.Payload)
		if g.memoBytes > memoBytesMax {
			return refuse(core.CodeResourceError, 0, "the memos of an exact resume exceed %d bytes", memoBytesMax)
		}
		g.memos[uint16(memo.Key)] = append(g.memos[uint16(memo.Key)], memo.Data...)
		return nil
	}
	return refuse(core.CodeSyntaxError, 0, "an exact resume must begin with one well-formed hello, followed by memos")
}

// checkVersion refuses a hello that asks for no session of exact.Version.
func (r *receiver) checkVersion() *fault {
	if g := r.greeting; g == nil || (g.Version >= exact.Version && g.Seed != "") {
		return nil
	}
	const why = "it asks for version 1 of the exact resume, which this node does not have: upgrade the sidecar to 0.7.0 or later"
	r.log.Warn("refused a sidecar", "user", r.user, "reason", why)
	return refuse(core.CodeNotImplemented, wire.IDConnectionOpen, "the sidecar is refused, because "+why)
}

// requestExact returns the request for an exact session, or nil. It makes the sender keep the session's events
// until the handshake is complete.
func (r *receiver) requestExact() *session.Exact {
	g := r.greeting
	if g == nil {
		return nil
	}
	r.out.Notify(&exactOutput{waiting: true})
	g.request = session.Exact{ID: g.Session, Resumes: g.Resumes, Advance: r.advance, Command: entry.AttachExact{
		Attempt: g.Attempt, Received: g.Received, Generation: g.Generation, NewestGeneration: g.NewestGeneration,
		HasAllInput: g.HasAllInput, Group: g.Group, Session: g.Number,
	}}
	g.request.Command.VhostID = g.VhostID
	g.request.Name = g.Name
	g.request.Secret = g.Seed
	g.request.Role = g.role
	g.request.Gone = g.Gone
	g.request.Anonymous = g.Anonymous
	return &g.request
}

// tellRefused tells a client that has asked for an exact session whether and where to try again.
func (r *receiver) tellRefused(err error) {
	if why, known := errors.AsType[*session.Error](err); r.greeting == nil || (known && !why.Resumable()) {
		return
	}
	if r.authErr == nil {
		r.out.Notify(&exact.Hosts{Addresses: r.opts.SiteHosts(r.world.Secure())})
	}
	r.out.Notify(&exact.Notice{Of: exact.KindRetry, Reason: err.Error()})
}

// openExact completes the handshake of an attached client that has asked for an exact session.
func (r *receiver) openExact(ok *wire.ConnectionOpenOk) {
	g := r.greeting
	r.greeting = nil
	secure := r.world.Secure()
	hosts := r.opts.SiteHosts(secure)
	r.out.Notify(&exact.Hosts{Addresses: hosts})
	if g.request.Unprotected != "" {
		r.world.Heartbeats(r.heartbeat, r.heartbeat)
		r.out.Notify(&exact.Notice{Of: exact.KindUnprotected, Reason: g.request.Unprotected})
		r.out.Notify(ok)
		r.out.Notify((*exactOutput)(nil))
		return
	}
	r.frameMax = max(r.frameMax, largestFrameBytes)
	out := r.restore(g)
	state := g.request.Resumption
	r.random = r.exact.seededNames(g.Seed)
	r.setPace(0)
	if r.tunnel != nil {
		out.tunnel = r.openTunnel(&g.request, r.session.Session)
	}
	out.hosts = hosts
	out.takesPieces = g.request.TakesPieces
	out.currentHosts = func() []string { return r.opts.SiteHosts(secure) }
	group, id := g.request.Place()
	out.replicated = func() uint64 { return r.opts.Replicated(group) }
	r.out.Notify(&exact.Resumed{
		VhostID: g.request.VhostID, Generation: g.request.Generation, Received: out.Received, From: out.Stored, Recovering: out.recovering,
		Group: group, Number: cmp.Or(state.Number, id),
		Name: g.request.Name, Ticket: g.request.Ticket(), Leased: true, Redoes: r.exact.redo != nil, Released: state.Released,
		Process: r.opts.Process, Pass: r.reportPass(),
	})
	r.out.Notify(ok)
	r.blocked.notified = out.memo.blocked
	r.out.Notify(out)
	if len(r.exact.oldGaps) == 0 && r.tunnel == nil { // the former connection may have admitted the input, and lost its notice
		r.tellUnblocked()
	}
	g.memos = nil
	g.requests = nil
	g.request.Resumption = nil
	r.FlowChanged()
}

// setPace sets the longest time between two frames; see exact.Pace.
func (r *receiver) setPace(seconds uint16) {
	r.exact.quiet = seconds > 1
	r.world.Heartbeats(cmp.Or(r.heartbeat, sidecarHeartbeat), time.Duration(max(seconds, 1))*exactHeartbeat)
}

// restore rebuilds the receiver's state from the state machine's, and returns the sender's.
func (r *receiver) restore(g *greeting) *exactOutput {
	state := g.request.Resumption
	x := &exactInput{session: &g.request, resumed: g.Resumes, repeatTo: g.Answered, oldGaps: map[uint16]uint64{}}
	r.exact = x
	var old progress
	old.code(exact.Decoder(slices.Clone(state.Progress)))
	for _, gap := range old.gaps {
		x.oldGaps[gap.channel] = gap.from
	}
	x.read = min(g.Stored, old.stored())
	x.taken = old.taken
	x.logged = old.taken
	x.closing = old.closing
	r.restorePieces(old.pieces)
	if old.closing {
		r.phase = closing
	}
	for i := range state.Channels {
		r.restoreChannel(&state.Channels[i])
	}
	out := &exactOutput{input: &x.applied, Mark: exact.Mark{Received: state.Received, Read: x.read, Stored: x.read, Answered: g.Answered}}
	out.memo.code(exact.Decoder(g.memos[0]))
	continues := x.compareHistory(g, &old, &out.memo)
	x.recovering = !continues || !r.restoreMemos(g, out)
	out.recovering = x.recovering
	if x.redo != nil {
		r.session.Do(&entry.Redo{Incomplete: g.Incomplete, Topology: uint32(out.memo.topology)})
	}
	out.attempt = g.Attempt
	out.storedBefore = old.stored()
	if old.early.to > g.Answered && !x.recovering {
		x.early = old.early
		out.early = old.early
	}
	x.applied.set(x.read, state.Last, state.AnswersEarly)
	return out
}

// compareHistory compares the client's history with the state machine's, and reports whether the application can
// continue. It arranges to repeat the input that a promotion has lost.
func (x *exactInput) compareHistory(g *greeting, old *progress, memo *connectionMemo) (continues bool) {
	state := g.request.Resumption
	x.doubtful = g.Doubtful
	if g.Resumes && g.request.Generation > g.Generation {
		x.doubtful = max(g.Sent, g.Stored)
	}
	if memo.gated { // with a synchronous standby, no client has seen the result of the unreported input
		x.doubtful = min(x.doubtful, max(g.Applied, g.Stored))
	}
	// An early answer is valid only after the logged input before it.
	lostAnswers := g.Answered > old.taken && memo.earlyFrom > old.taken
	lostHistory := lostAnswers || state.Received < g.Received || old.stored() < max(g.Stored, g.RedoEnd)
	if lostHistory {
		x.redo = &redo{Hello: g.Hello, requests: g.requests, seenTags: map[uint16]uint64{}}
		x.repeatTo = 0
	}
	// The application has acted on lost output that the resent input would not produce again.
	unrepeatable := memo.needed > state.Received
	return !unrepeatable && !g.Recovering && !state.Released
}

func (r *receiver) restoreChannel(h *core.ResumedChannel) {
	ch := r.channel(h.Number)
	ch.state = open
	if h.Failed {
		ch.state = refused
	}
	ch.confirming = h.Confirm
	ch.transacted = h.Tx
	ch.uncommitted = h.Uncommitted
	ch.lastQueue = h.LastQueue
	for _, c := range h.Consumers {
		if strings.HasPrefix(c.Queue, directQueue+".") {
			ch.replies = replies{queue: c.Queue, tag: c.Tag}
		}
	}
	if h.Prefetch > 0 {
		r.session.Prefetch(uint64(h.Prefetch))
	}
	r.shared.Channels.Add(1)
}

// restoreMemos reads the channels' memos. It reports false if a stream consumer cannot continue.
func (r *receiver) restoreMemos(g *greeting, out *exactOutput) bool {
	out.channels = map[uint16]outChannel{}
	for number, data := range g.memos {
		if number == 0 {
			continue
		}
		var h outChannel
		var streams []byte
		h.code(exact.Decoder(data), &streams)
		out.channels[number] = h
		r.channel(number).acked = h.sent
		if d := r.exact.redo; d != nil {
			d.seenTags[number] = h.sent
		}
		if len(streams) > 0 && !r.readers.Restore(number, h.sent, streams, keptOffsets(g.request.Resumption, number)) {
			return false
		}
	}
	return true
}

// keptOffsets returns a function that reports whether a channel's stream consumer has seen only messages that
// the last promotion has kept.
func keptOffsets(state *core.Resumption, channel uint16) func(consumer string, next uint64) bool {
	byTag := map[string]core.ResumedConsumer{}
	byNumber := func(h core.ResumedChannel, number uint16) int { return int(h.Number) - int(number) }
	if at, found := slices.BinarySearchFunc(state.Channels, channel, byNumber); found {
		for _, c := range state.Channels[at].Consumers {
			byTag[c.Tag] = c
		}
	}
	return func(consumer string, next uint64) bool {
		return next <= byTag[consumer].SkippedFrom || next >= byTag[consumer].SkippedTo
	}
}
