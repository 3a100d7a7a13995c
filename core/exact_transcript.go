package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// The transcript of an exact session numbers its effects, and keeps them until the client has received them.
// Every replica therefore makes those effects. They wait in Machine.unsealed while their commands complete
// them, and are stored as immutable pages at the end of the entry.

const (
	tableTranscript codec.Table = iota + 56
	tablePage
)

// Deliveries to an exact session pause while its transcript has this many effects or bytes, including bodies.
const (
	transcriptWindowEffects = 8192
	transcriptWindowBytes   = 8 << 20
)

// An exact session ends if its transcript exceeds one of these limits. A client that follows the protocol stays
// below them.
const (
	transcriptEffectsMax = 1 << 17
	transcriptPagesMax   = 3 << 14
	transcriptBytesMax   = 64 << 20 // without bodies
)

// A page ends at this many effects or bytes, because only whole pages are freed.
const (
	pageEffects = 256
	pageBytes   = 256 << 10
)

// stepsTranscript is the cost of storing or resending an effect.
const stepsTranscript = 15

const overflowText = "the client has not reported the receipt of too many replies and deliveries"

type transcriptRow struct {
	Session    uint64
	Last       uint64 // the number of the newest effect
	Attempt    uint64 // from the last entry.AttachExact
	Submits    uint64 // this and the next two fields are from the last entry.Advance
	Progress   []byte
	Recovering bool
	Generation uint64 // of the cluster that made the newest effects
	Forks      []fork // the promotions that the client may not know of, oldest first

	leaseRow
	Dormant []byte // the rows of a kept session's consumers
	Reached string // from the last entry.LeaseUpdate of this connection
}

// fork says that the effects after Last were made by a promoted cluster. Its former primary may have given
// the same numbers to others.
type fork struct{ Generation, Last uint64 }

type transcript struct {
	meta
	transcriptRow
	session *session

	// Invariant: pages has consecutive effects up to Last. bytes and bodies are the sums of their sizes.
	pages         []*page
	bytes, bodies int

	// open is set while the session has unsealed effects. The counts cover only its deliveries among them, so
	// that sealing never ends a stall.
	//
	// Invariant: all three are zero between entries.
	open                           bool
	unsealedEffects, unsealedBytes int
}

func (t *transcript) key(dst []byte) []byte { return codec.Key(dst, tableTranscript, t.Session) }

func (t *transcriptRow) code(c *codec.Coder) {
	c.U64(&t.Session)
	c.U64(&t.Last)
	c.U64(&t.Attempt)
	c.U64(&t.Submits)
	c.Bytes(&t.Progress)
	c.Bool(&t.Recovering)
	c.U64(&t.Generation)
	codec.Each(c, &t.Forks, func(f *fork) {
		c.U64(&f.Generation)
		c.U64(&f.Last)
	})
	t.codeLease(c)
}

// each visits the rows of a transcript, which may be nil.
func (t *transcript) each(visit func(object)) {
	if t != nil {
		visit(t)
		visitAll(t.pages, visit)
	}
}

// allPages returns the pages of a transcript, which may be nil.
func (t *transcript) allPages() []*page {
	if t == nil {
		return nil
	}
	return t.pages
}

// forgotten returns the number of the last effect that cannot be resent.
func (t *transcript) forgotten() uint64 {
	if len(t.pages) == 0 {
		return t.Last
	}
	return t.pages[0].First - 1
}

func (t *transcript) effects() int { return int(t.Last-t.forgotten()) + t.unsealedEffects }

// stalls reports whether the session's consumers get no deliveries.
func (t *transcript) stalls() bool {
	window := transcriptWindowBytes
	if t.Leased {
		window = min(window, int(t.Credit))
	}
	full := t.effects() >= transcriptWindowEffects || t.bytes+t.bodies+t.unsealedBytes >= window
	return full || t.Recovering || t.Released || !t.session.attached()
}

func (t *transcript) overflows() bool {
	return t.effects() > transcriptEffectsMax || len(t.pages) > transcriptPagesMax || t.bytes > transcriptBytesMax
}

// teardownSteps estimates the work of deleting a transcript, which may be nil.
func (t *transcript) teardownSteps() int { return len(t.allPages()) * stepsRow }

// noteFork must be called before a transcript gets a new effect, and before it is compared with a client's.
func (t *transcript) noteFork(cx *context) {
	if t.Generation != cx.header.Generation {
		t.Generation = cx.header.Generation
		t.Forks = append(t.Forks, fork{t.Generation, t.Last})
		cx.touch(t)
	}
}

// shared returns the number of the last effect that a resuming client has from this transcript's history.
func (t *transcript) shared(x *entry.AttachExact) uint64 {
	for _, f := range t.Forks {
		if f.Generation > x.Generation {
			return min(x.Received, f.Last)
		}
	}
	return x.Received
}

// emitExact is emit for an exact session. It never returns nil.
func (s *session) emitExact(cx *context, kind EffectKind, channel uint16) *Effect {
	t := s.transcript
	cx.steps += stepsTranscript
	if !t.open {
		t.open = true
		cx.steps += stepsRow
		t.noteFork(cx)
		cx.touch(t)
	}
	s.lastEffect = int32(len(cx.unsealed))
	e := appended(&cx.unsealed)
	e.Kind = kind
	e.Channel = channel
	s.addressExact(cx, e)
	return e
}

func (s *session) addressExact(cx *context, e *Effect) {
	e.Session = s.ID
	e.Epoch = s.Epoch
	e.Node = s.Node
	e.Unsynced = cx.relaxed && s.mustBeSynced(e.Kind)
}

// confirmExact is confirm for an exact session. The effect's Tag is the number of its last publish.
func (h *channel) confirmExact(cx *context, kind EffectKind, queue string) (begun *Effect) {
	s := h.session
	h.Answered++
	cx.touchInline(h, &h.meta)
	if s.mutes() {
		if kind == EffectNacked && !cx.has(feature.CountedResends) { // otherwise the cause of the nack has reported it
			s.diverge(cx, "the full queue '"+queue+"' has rejected a message").Active = true
		}
		return nil
	}
	if s.transcript.open {
		if e := &cx.unsealed[s.lastEffect]; e.Kind == kind && e.Channel == h.Number && e.Name == queue {
			e.Count++
			e.Tag = h.Answered
			return nil
		}
	}
	e := s.emitExact(cx, kind, h.Number)
	e.Count = 1
	e.Name = queue
	e.Tag = h.Answered
	return e
}

// weighDelivery counts a delivery's message toward the window of its transcript, and its annotations toward
// the work budget.
func (m *Machine) weighDelivery(t *transcript, e *Effect) {
	t.unsealedEffects++
	t.unsealedBytes += int(e.Size) + partsBytes(e.Parts)
	m.steps += len(e.Parts) * stepsVisit
	if extra := effect.StoredExtra(e.Extra); extra != nil {
		m.coder = codec.Coder{Buf: m.coder.Buf[:0], Encoding: true}
		effect.CodeExtra(&m.coder, extra)
		t.unsealedBytes += len(m.coder.Buf)
		m.steps += len(m.coder.Buf) / 2
	}
}

// transcribed reports whether an effect concerns the client, and not only its present connection.
func transcribed(e *Effect) bool {
	switch e.Kind {
	case EffectAttached, EffectDetached, EffectBacklog, EffectPublished, EffectAdvanced:
		return false
	case EffectReply:
		return e.Command != entry.KindEnd && e.Command != entry.KindDrain && e.Command != entry.KindBarrier
	case EffectDelivered:
		return true
	}
	return !e.Resent
}

// sealTranscripts stores the effects of exact sessions, and adds them to those that this node collects. The
// work was charged when they were made.
func (m *Machine) sealTranscripts() {
	steps := m.steps
	var s *session
	for i := range m.unsealed {
		e := &m.unsealed[i]
		if s == nil || s.ID != e.Session {
			s = m.session[e.Session]
		}
		if s != nil && !e.Numbered && transcribed(e) {
			s.transcript.transcribe(&m.context, e)
		}
	}
	for i := range m.unsealed {
		e := &m.unsealed[i]
		if s == nil || s.ID != e.Session {
			s = m.session[e.Session]
		}
		if s != nil && s.transcript.open {
			s.transcript.finishSeal(&m.context)
		}
		if s != nil && e.Kind == EffectAdvanced {
			e.Loc = message.NewLoc(m.index, 0)
			e.Tag = s.transcript.Last
			e.Active = m.answersEarly(s)
			if s.leased() {
				e.Messages = m.header.Topology
			}
			if !e.Active && s.leased() && s.upToDate() {
				e.Count = 1
			}
		}
		e.Exact = true
		if e.Node != 0 && m.fx.collects(e.Node) {
			m.fx.List = append(m.fx.List, *e)
		}
	}
	clear(m.unsealed)
	if m.unsealed = m.unsealed[:0]; cap(m.unsealed) > deliveriesMax {
		m.unsealed = nil
	}
	m.steps = steps
}

// finishSeal replaces the estimates of a transcript's new effects by their stored sizes.
func (t *transcript) finishSeal(cx *context) {
	t.open = false
	t.unsealedEffects = 0
	t.unsealedBytes = 0
	if t.overflows() {
		cx.touch(t.session) // a Tick ends the session
	}
}

// transcribe numbers an effect, and appends it to a page of the current entry.
func (t *transcript) transcribe(cx *context, e *Effect) {
	if invariant.Enabled {
		invariant.Check(!t.gone, "an effect enters the transcript of an ended session")
	}
	t.Last++
	e.Numbered = true
	e.Sequence = uint32(t.Last)
	if n := len(t.pages); n == 0 || !t.pages[n-1].touched || t.pages[n-1].full() {
		t.pages = append(t.pages, &page{pageRow: pageRow{Session: t.Session, First: t.Last}})
		cx.touch(t.pages[n])
	}
	p := t.pages[len(t.pages)-1]
	t.count(p, -1)
	cx.live.AddParts(p.add(e))
	t.count(p, 1)
}

// count adds (n = 1) or subtracts (n = -1) the sizes of a page.
func (t *transcript) count(p *page, n int) {
	t.bytes += n * len(p.Effects)
	t.bodies += n * p.bodies
}

// addPage appends a page that was loaded or imported.
func (t *transcript) addPage(p *page) {
	p.bodies = partsBytes(p.Contents)
	t.pages = append(t.pages, p)
	t.count(p, 1)
}

// forgetEffects frees the pages whose effects all have a number up to last.
func (t *transcript) forgetEffects(cx *context, last uint64) {
	for len(t.pages) > 0 && t.pages[0].last() <= last {
		p := t.pages[0]
		t.pages[0] = nil
		t.pages = t.pages[1:]
		t.count(p, -1)
		cx.live.RemoveParts(p.Contents)
		cx.steps += len(p.Contents)
		p.Effects = nil
		p.Contents = nil
		p.weight = 0
		p.gone = true
		cx.touch(p)
	}
}

// end deletes the transcript of a session that ends.
func (t *transcript) end(cx *context) {
	t.forgetEffects(cx, t.Last)
	t.gone = true
	cx.touch(t)
}

// resendEffects emits the stored effects that follow the one with the number received.
func (t *transcript) resendEffects(cx *context, received uint64) {
	for _, p := range t.pages {
		cx.steps += stepsVisit
		if p.last() <= received {
			continue
		}
		cx.steps += int(p.Count)*stepsTranscript + len(p.Effects)/rowBytes
		from := len(cx.unsealed)
		cx.unsealed, _ = p.appendEffects(cx.unsealed) // a page is checked when it is loaded
		if p.First <= received {
			cx.unsealed = slices.Delete(cx.unsealed, from, from+int(received-p.First+1))
		}
		for i := from; i < len(cx.unsealed); i++ {
			t.session.addressExact(cx, &cx.unsealed[i])
		}
	}
}

func (m *Machine) loadTranscript(c *codec.Coder) {
	var row transcriptRow
	row.code(c)
	s := m.session[row.Session]
	if s == nil || !s.named() {
		c.Fail("the transcript's session is missing")
		return
	}
	s.setTranscript(row)
	s.transcript.stored = true
}

// setTranscript sets the row of a session's transcript, which makes a named session exact.
func (s *session) setTranscript(row transcriptRow) {
	if !s.attached() { // the counts depend on the row
		s.countDetached(-1)
		defer s.countDetached(1)
	}
	if !s.exact() {
		s.transcript = &transcript{session: s}
	}
	s.transcript.transcriptRow = row
}

func (m *Machine) loadPage(c *codec.Coder) {
	p := &page{meta: meta{stored: true}}
	p.code(c)
	if _, ok := p.appendEffects(nil); !ok {
		c.Fail("a page of a transcript is malformed")
	} else if t := m.transcriptOf(c, p.Session); t != nil {
		t.addPage(p)
	}
}

func (m *Machine) transcriptOf(c *codec.Coder, id uint64) *transcript {
	if s := m.session[id]; s != nil && s.exact() {
		return s.transcript
	}
	c.Fail("the transcript's session is missing")
	return nil
}

func partsBytes(parts []message.Part) (bytes int) {
	for _, p := range parts {
		bytes += int(p.Size)
	}
	return bytes
}
