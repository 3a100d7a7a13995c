package state

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// setting is what stays the same during a search.
type setting struct {
	small, large, delivery bool // the traffic

	pieces  bool // the cluster takes them
	full    bool // other sessions hold all memory
	claimed bool // their large messages never end
	without rule
}

// world is a session with a model of its application, its cluster and the sidecar's driver.
type world struct {
	shared  Shared
	session *Session
	now     time.Time
	faults  int

	// The application sends a large message in two halves, and a small one after the first. It never answers a close by itself,
	// and reads only while its writes pass.
	halves        int
	sentSmall     bool
	unread        int  // the bytes of the write that waits for it
	disconnecting bool // the sidecar has closed its socket

	// These describe the cluster's copy of the session.
	generation         uint64
	stored, replicated uint64
	delivered          uint64
	mayDeliver         bool
	gone, standbyGone  bool // it has ended or expired; the standby has that
	inOrder            bool // the sidecar has taken that for a close

	messages  []outcome
	discarded int
	rescued   int
	warned    bool // the sidecar has reported that a promotion may lose stored publishes
}

// outcome is that of a message which the application has sent completely.
type outcome struct {
	start, end uint64 // its last frames in the ledger's log; both are 0 if it came too late for that
	refused    bool
	wasStored  bool
}

const memoryLimit = 1 << 20

func newWorld(x setting) *world {
	w := &world{now: time.Unix(1e9, 0), sentSmall: !x.small}
	if !x.large {
		w.halves = 2
	}
	w.mayDeliver = x.delivery
	w.shared.Limit = memoryLimit
	w.shared.Sizes = Sizes{
		Sizes:  ledger.Sizes{Large: 4, Piece: 4, Held: 100},
		Window: 1, SmallWindow: 1, WindowMethods: 100, UnreportedEffects: 100, Buffer: memoryLimit, Whole: memoryLimit, Queued: 1,
	}
	if x.full {
		w.shared.Input.Store(2 * memoryLimit)
	}
	if x.claimed {
		w.shared.claimed.Store(memoryLimit / 2)
		w.shared.freed.Store(w.now.UnixNano())
	}
	w.session = New(&w.shared, "id", "seed")
	w.session.without = x.without
	w.step(Opened{})
	w.resume()
	w.step(&Marked{Earlier: new(Batch), Pieces: x.pieces})
	return w
}

// step passes an event, and carries out the actions as the sidecar's driver does.
func (w *world) step(e Event) Actions {
	a := w.session.Step(e, w.now)
	for _, r := range a.Reports {
		if r.Kind == Discarded {
			w.discarded += int(r.Count)
		}
		w.warned = w.warned || r.Kind == Overflow || r.Kind == AtRisk
	}
	w.disconnecting = w.disconnecting || a.Do&Disconnect != 0
	if a.Do&Write != 0 {
		for _, b := range a.Frames {
			w.unread += len(b)
		}
	}
	if a.Do&WriteNow != 0 {
		w.step(&WrittenNow{Frames: e.(*Marked).Frames})
	}
	if a.Do&BreakLink != 0 {
		w.step(Unlinked{})
	}
	for first := true; a.Do&Send != 0 && len(w.session.Step(&Sending{First: first}, w.now).Frames) > 0; first = false {
	}
	return a
}

func publish(channel uint16, size uint64) []byte {
	return wire.AppendHeader(wire.AppendMethod(nil, channel, &wire.BasicPublish{}), channel, 60, size, []byte{0, 0})
}

func body(dst []byte, channel uint16, text string) []byte {
	return wire.End(append(wire.Begin(dst, wire.FrameBody, channel), text...), len(dst))
}

var (
	small      = body(publish(1, 1), 1, "a")
	firstHalf  = body(publish(2, 8), 2, "abcd")
	secondHalf = body(nil, 2, "efgh")
	closeFrame = wire.AppendMethod(nil, 0, &wire.ConnectionClose{})
	delivery   = wire.AppendMethod(nil, 3, &wire.BasicCancel{})
)

// complete sends the last frames of a message.
func (w *world) complete(b []byte) {
	in := &w.session.in
	x := outcome{start: in.End}
	late := w.session.input == Closed
	w.step(&Received{Bytes: b})
	x.end = in.End
	if late {
		x = outcome{}
	}
	w.messages = append(w.messages, x)
}

// mark reports the cluster's state.
func (w *world) mark(e Marked) {
	read := max(w.session.in.Read, w.stored, e.Read)
	e.Mark = exact.Mark{Received: w.delivered, Read: read, Stored: w.stored, Replicated: w.replicated}
	e.Earlier = new(Batch)
	w.step(&e)
}

func (w *world) store() {
	w.stored = w.session.link.sent
	for i := range w.messages {
		m := &w.messages[i]
		m.wasStored = m.wasStored || (m.end > 0 && m.end <= w.stored)
	}
}

func (w *world) cut() {
	w.step(Unlinked{})
	w.step(Interrupted{Since: w.now})
}

func (w *world) finish(err error) {
	w.inOrder = err == ErrClosed //nolint:errorlint // the session returns it unwrapped
	w.step(Unlinked{})
	w.step(Finished{Err: err})
}

func (w *world) resume() {
	w.step(Greeting{})
	if w.gone {
		w.finish(w.step(Refused{Code: wire.ReplyNotFound}).Err)
		return
	}
	r := &exact.Resumed{Generation: w.generation, From: w.stored, Received: w.delivered, Recovering: w.session.hello.Recovering}
	if err := w.step(Resumed{r}).Err; err != nil {
		w.gone = true
		w.finish(w.step(Refused{Reason: err.Error()}).Err)
	}
}

// event is something that can happen in a world.
type event struct {
	name     string
	kind     eventKind
	possible func(*world, *Session) bool
	happen   func(*world)
}

type eventKind int

const (
	expected eventKind = iota // these alone must bring a session to its end
	optional
	fault
)

func writes(w *world, s *Session) bool {
	return s.app != Gone && !s.input.Stopped() && !s.ending.wantsOk && !w.disconnecting
}

func hearsNode(_ *world, s *Session) bool { return s.phase == Linked && s.ReadsNode(false) }

func searches(_ *world, s *Session) bool { return s.phase == Searching || s.phase == Resending }

func awaitsRescue(_ *world, s *Session) bool {
	return (s.phase == Orphaned && s.input == Closed) || s.phase == LockedOut
}

var events = []event{
	{"a small publish", optional, func(w *world, s *Session) bool { return writes(w, s) && !w.sentSmall && w.halves > 0 }, func(w *world) {
		w.sentSmall = true
		w.complete(small)
	}},
	{"half a large one", optional, func(w *world, s *Session) bool {
		return writes(w, s) && w.halves == 0 && s.input != Closed
	}, func(w *world) {
		w.halves++
		w.step(&Received{Bytes: firstHalf})
	}},
	{"its rest", expected, func(w *world, s *Session) bool { return writes(w, s) && w.halves == 1 }, func(w *world) {
		w.halves++
		w.complete(secondHalf)
	}},
	{"the application closes", expected, func(w *world, s *Session) bool { return writes(w, s) && w.halves != 1 && s.app == Listening },
		func(w *world) { w.step(&Received{Bytes: closeFrame}) }},
	{"it answers a close", optional, func(w *world, s *Session) bool { return writes(w, s) && s.app == Dismissed },
		func(w *world) { w.step(&Received{Bytes: frames.CloseOk()}) }},
	{"it exits", optional, writes, func(w *world) { w.step(Left{}) }},
	{"its socket is closed", expected, func(w *world, s *Session) bool { return w.disconnecting && s.app != Gone && !s.input.Stopped() },
		func(w *world) { w.step(Left{}) }},
	{"it reads", expected, func(w *world, s *Session) bool {
		return s.out.writing && (!s.input.Stopped() || w.disconnecting)
	}, func(w *world) {
		written := Written{Bytes: w.unread, Failed: w.disconnecting}
		w.unread = 0
		w.step(written)
	}},

	{"the node stores", expected, hearsNode, func(w *world) {
		w.store()
		w.mark(Marked{})
	}},
	{"the standby catches up", expected, func(w *world, _ *Session) bool { return w.replicated < w.stored || w.standbyGone != w.gone },
		func(w *world) { w.replicated, w.standbyGone = w.stored, w.gone }},
	{"a delivery", optional, func(w *world, s *Session) bool {
		return hearsNode(w, s) && w.mayDeliver && s.app == Listening
	}, func(w *world) {
		w.mayDeliver = false
		w.delivered++
		w.mark(Marked{Frames: delivery})
	}},
	{"the node answers the close", expected, func(w *world, s *Session) bool {
		return hearsNode(w, s) && s.link.closeSent
	}, func(w *world) {
		w.store()
		w.gone = true
		w.finish(ErrClosed)
	}},
	{"a resume", expected, searches, (*world).resume},
	{"a rescue", expected, awaitsRescue, func(w *world) {
		to := NewOwn(new(Shared), "", "", Peer{}, true)
		w.rescued += w.step(Rescued{To: to, Promoted: w.generation > w.session.hello.Generation}).Taken
	}},
	{"a watch", expected, func(w *world, s *Session) bool { return s.phase == Kept && w.replicated == w.stored }, func(w *world) {
		if w.generation > w.session.hello.Generation {
			w.step(Resend{})
		} else {
			w.step(Watched{Replicated: true})
		}
	}},
	{"a tick", expected, func(*world, *Session) bool { return true }, func(w *world) { w.step(Tick{}) }},

	{"the link is cut", fault, func(_ *world, s *Session) bool { return s.phase == Linked }, (*world).cut},
	{"the answer to the close is lost", fault, func(_ *world, s *Session) bool { return s.link.closeSent }, func(w *world) {
		w.store()
		w.gone = true
		w.cut()
	}},
	{"an alarm", fault, hearsNode, func(w *world) {
		w.mark(Marked{Mark: exact.Mark{Read: w.session.link.sent}, Blocked: true})
	}},
	{"the session expires", fault, func(w *world, s *Session) bool { return s.phase <= Resending && !w.gone && !s.ending.closeSent },
		func(w *world) {
			w.gone = true
			w.cut()
		}},
	// A connection that the broker has closed is like a direct one: a later promotion can lose its last messages.
	{"a promotion", fault, func(w *world, s *Session) bool { return s.phase <= Resending || w.inOrder }, func(w *world) {
		w.generation++
		w.stored, w.gone = w.replicated, w.standbyGone
		w.cut()
	}},
	{"a resent publish is refused", optional, func(w *world, s *Session) bool {
		return hearsNode(w, s) && w.generation > 0 && len(w.messages) > 0 && w.messages[0].end > w.stored
	}, func(w *world) {
		w.store()
		w.messages[0].refused = true
		w.mark(Marked{Refused: 1, Lost: "no queue"})
	}},
	{"a resent request closes the connection", optional, func(w *world, s *Session) bool {
		resends := len(w.messages) > 0 && w.messages[0].end > w.stored && w.messages[0].end <= s.link.backlog
		return hearsNode(w, s) && w.generation > 0 && resends
	}, func(w *world) {
		w.store()
		w.messages[0].refused = true
		w.mark(Marked{})
		w.finish(frames.Forced("no channel is free"))
	}},
	{"a node claims too much", fault, func(w *world, s *Session) bool { return hearsNode(w, s) && s.in.Read < s.in.End }, func(w *world) {
		m := exact.Mark{Received: w.delivered, Read: w.session.in.Read, Stored: w.session.in.End, Replicated: w.session.in.End}
		if w.step(&Marked{Mark: m, Earlier: new(Batch)}).Err != nil {
			w.finish(w.step(Broken{}).Err)
		}
	}},
	{"the broker closes", fault, hearsNode, func(w *world) { w.finish(frames.Forced("by an operator")) }},
	{"the password changes", optional, func(_ *world, s *Session) bool { return s.phase == Orphaned && s.input == Closed },
		func(w *world) { w.step(LoginRefused{}) }},
	{"no rescue", optional, awaitsRescue, func(w *world) { w.step(Unrescued{}) }},
	{"the sidecar stops", fault, func(_ *world, s *Session) bool { return !s.ending.stopping }, func(w *world) { w.step(Stop{}) }},
	{"it gives up", fault, func(*world, *Session) bool { return true }, func(w *world) { w.step(Abort{Stopped: true}) }},
}

// check returns what is wrong with the ledger, or "".
func (w *world) check() string {
	s := w.session
	missing, uncertain := 0, 0
	for _, m := range w.messages {
		atCluster := m.end > 0 && m.end <= w.stored && !m.refused
		kept := m.end > 0 && m.start >= s.in.First && !m.refused
		if !atCluster && !kept && !(m.wasStored && w.warned && !m.refused) {
			missing++
		}
		if m.end == 0 || m.end > w.replicated || m.end > s.hello.Applied || m.refused || w.faults > 0 {
			uncertain++
		}
	}
	counted := w.discarded + w.rescued + int(s.ending.late)
	switch {
	case missing > counted:
		return fmt.Sprintf("%d publishes are nowhere, and %d are counted", missing, counted)
	case w.discarded+w.rescued > uncertain:
		return fmt.Sprintf("%d publishes are counted, of %d", counted, uncertain)
	case w.discarded > 0 && s.Hidden():
		return "a discard has not ended the connection"
	case s.Status().Over() && !s.out.writing && (w.shared.Used()%memoryLimit != 0 || w.shared.claimed.Load()%(memoryLimit/2) != 0):
		return "memory is left after the end"
	}
	return ""
}
