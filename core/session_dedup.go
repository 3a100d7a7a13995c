package core

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A named session remembers the ids of its publishes, to detect duplicates. The command that
// enqueues a message records a digest of its id. Digests are stored in chunks of one row each, and
// a session's chunks are its window. The oldest chunk is dropped when the session has enough newer
// ids, when it is too old, or when the group has too many ids.

const (
	digestBytes = 16
	chunkIDs    = 256
	windowAge   = 600_000 // how long an id is kept in addition to the session's expiry, in milliseconds
)

// digest is the hash of a session's id and a deduplication id, combined with the message's checksum.
type digest [digestBytes]byte

type windowRow struct {
	Session uint64
	Chunk   uint64 // number within the group: the order in which chunks were begun
	Stamp   int64  // when the newest id was recorded
	Digests []byte

	Extension int64 // the milliseconds since Stamp that do not count; see excuse
	Excused   int64 // the vhost's Downtime that Extension allows for
}

// window is one chunk of a session's deduplication ids.
type window struct {
	meta
	windowRow
	session *session
	timer   timer
}

func (w *window) key(dst []byte) []byte { return codec.Key(dst, tableWindow, w.Session, w.Chunk) }
func (w *windowRow) code(c *codec.Coder) {
	c.U64(&w.Session)
	c.U64(&w.Chunk)
	c.I64(&w.Stamp)
	c.Bytes(&w.Digests)
	if c.Tail(w.Extension != 0 || w.Excused != 0) {
		c.I64(&w.Extension)
		c.I64(&w.Excused)
	}
}

func (w *window) len() int { return len(w.Digests) / digestBytes }

func (w *window) each(visit func(digest)) {
	for at := 0; at < len(w.Digests); at += digestBytes {
		visit(digest(w.Digests[at:]))
	}
}

func (w *window) timing() *timer { return &w.timer }

func (w *window) deadline() int64 {
	if w.session.vhost.Stopped != 0 {
		return 0
	}
	return w.Stamp + w.Extension + int64(w.session.Expiry)*1000 + windowAge
}

func (w *window) due(m *Machine) {
	if w.gone {
		return
	}
	w.excuse(&m.context)
	if w.deadline() <= m.header.Stamp {
		m.dropWindow(w)
	}
}

// dedup indexes the deduplication state of all sessions. It is derived from the rows.
type dedup struct {
	seen    map[digest]struct{}
	windows series[*window]

	publishers int
}

func (d *dedup) add(w *window) {
	d.windows.add(w)
	w.session.windows = append(w.session.windows, w)
	w.timer = timer{Table: tableWindow, ID: w.Chunk, Owner: w}
	w.each(d.note)
}

func (d *dedup) note(x digest) {
	if d.seen == nil {
		d.seen = make(map[digest]struct{})
	}
	d.seen[x] = struct{}{}
}

// token identifies a publish for deduplication, by a digest or by a publisher and a sequence
// number. The zero token means no deduplication.
type token struct {
	Digest    []byte // beside a sequence number, the message's checksum of checksumBytes, if it has one
	Publisher []byte
	Sequence  uint64
}

func (t *token) code(c *codec.Coder) {
	c.Bytes(&t.Digest)
	c.Bytes(&t.Publisher)
	c.U64(&t.Sequence)
}

func (t *token) none() bool { return len(t.Digest) == 0 && t.Sequence == 0 && len(t.Publisher) == 0 }

func (t *token) numbered() bool { return len(t.Digest) != digestBytes }

// tokenOf returns the key by which a publish is deduplicated. It is valid until the next command.
func (m *View) tokenOf(s *session, x *entry.Publish) token {
	if len(x.DedupID) == 0 {
		return token{Publisher: x.Publisher, Sequence: x.Sequence}
	}
	checksum, numbered := uint64(0), false
	if m.has(feature.ResendChecksums) {
		checksum, numbered = x.Checksum()
	}
	if numbered {
		m.hashing = binary.BigEndian.AppendUint32(m.hashing[:0], max(uint32(checksum), 1))
		return token{Digest: m.hashing, Publisher: x.Publisher, Sequence: x.Sequence}
	}
	m.hashing = binary.BigEndian.AppendUint64(m.hashing[:0], cmp.Or(s.FirstID, s.ID))
	m.hashing = append(m.hashing, x.DedupID...)
	sum := sha256.Sum256(m.hashing)
	m.hashing = append(m.hashing[:0], sum[:digestBytes]...)
	t := token{Digest: s.mask(m.hashing)}
	// An id that was recorded without a checksum matches every message, or a resend across an upgrade would be stored again.
	if checksum != 0 && m.recognise(s, &t) == isNew {
		half := t.Digest[digestBytes/2:]
		binary.BigEndian.PutUint64(half, binary.BigEndian.Uint64(half)^checksum)
	}
	return t
}

// mask XORs a session's current id into its hashed deduplication ids, in place, if its vhost has
// moved; a second call undoes that. The hashes are made with the session's original id, which
// another session of this group may have.
func (s *session) mask(digests []byte) []byte {
	for at := 0; s.FirstID != 0 && at < len(digests); at += digestBytes {
		binary.BigEndian.PutUint64(digests[at:], binary.BigEndian.Uint64(digests[at:])^s.ID)
	}
	return digests
}

// dedupResult is the result of checking a publish for duplication.
type dedupResult uint8

const (
	isNew dedupResult = iota
	isRepeated
	isTooOld // the sequence number is too old to check
)

func (m *View) recognise(s *session, t *token) dedupResult {
	if !t.numbered() {
		if _, ok := m.dedup.seen[digest(t.Digest)]; ok {
			return isRepeated
		}
		return isNew
	}
	if t.Sequence == 0 {
		return isTooOld
	}
	if p := s.publisher(t.Publisher); p != nil {
		return p.recognise(t)
	}
	return isNew
}

// remember records a publish that has been enqueued.
func (m *Machine) remember(s *session, t *token) {
	switch {
	case t.none():
	case !t.numbered():
		m.rememberDigest(s, digest(t.Digest))
	default:
		m.rememberSequence(s, t)
	}
}

func (m *Machine) rememberDigest(s *session, x digest) {
	if _, ok := m.dedup.seen[x]; ok {
		return
	}
	n := len(s.windows)
	if n == 0 || s.windows[n-1].len() >= chunkIDs {
		m.header.Chunks++
		m.touch(&m.header)
		m.dedup.add(&window{session: s, windowRow: windowRow{Session: s.ID, Chunk: m.header.Chunks}})
		n++
	}
	w := s.windows[n-1]
	w.Digests = append(w.Digests, x[:]...)
	w.Stamp = m.header.Stamp
	w.Extension = 0
	w.Excused = s.vhost.Downtime
	m.dedup.note(x)
	m.touch(w)
	if (n-2)*chunkIDs+w.len() >= m.bounds.windowIDs { // the session has enough ids without its oldest chunk
		m.slideWindow(s)
	}
	for len(m.dedup.seen) > m.bounds.groupIDs {
		m.evictWindow()
	}
}

// dropWindow forgets one chunk of a session's deduplication ids.
func (m *Machine) dropWindow(w *window) {
	w.each(func(x digest) { delete(m.dedup.seen, x) })
	s := w.session
	at := slices.Index(s.windows, w)
	s.windows = slices.Delete(s.windows, at, at+1)
	w.gone = true
	m.touch(w)
	w.Digests = nil
	m.dedup.windows.tidy()
}

// forgetPublishes drops a session's deduplication ids and publishers.
func (m *Machine) forgetPublishes(s *session) {
	for len(s.windows) > 0 {
		m.steps += s.windows[len(s.windows)-1].len() * stepsVisit
		m.dropWindow(s.windows[len(s.windows)-1])
	}
	for _, p := range s.publishers {
		p.gone = true
		m.touch(p)
	}
	m.dedup.publishers -= len(s.publishers)
	s.publishers = nil
}

// deduplicate is the first stage of applyPublish. It confirms a publish that its named session has
// made before, and refuses one that it cannot check. A transaction leaves the check to its commit.
func (m *Machine) deduplicate(h *channel, p *publication) (proceed bool) {
	p.token = m.tokenOf(h.session, &p.cmd)
	if code, text := m.checkPublisher(h.session, &p.token); code != CodeOK {
		m.refuse(h, entry.KindPublish, code, text)
		return false
	}
	if h.Tx || p.cmd.First {
		return true
	}
	known := m.recognise(h.session, &p.token)
	if known == isNew {
		return true
	}
	if m.observer != nil && (known == isRepeated || h.Confirm) {
		m.observer.recognised(h.session.vhost, known)
	}
	h.dropParts(&m.context)
	switch {
	case known == isRepeated:
		m.counts.Duplicates++
		h.confirm(&m.context, EffectConfirmed, "")
	case h.Confirm:
		if h.session.onlyResends() {
			h.session.reportDiscards(&m.context, 1, tooOldText)
		}
		h.confirm(&m.context, EffectNacked, "")
	default:
		m.refuse(h, entry.KindPublish, CodePreconditionFailed, tooOldText)
	}
	return false
}

// repeatsOnPurpose reports whether a publish is a new message with a known id, which its transaction's
// commit must not drop.
func (m *Machine) repeatsOnPurpose(s *session, p *publication) bool {
	return p.cmd.First && m.has(feature.ExactResends) && m.recognise(s, &p.token) == isRepeated
}

const tooOldText = "the sequence number is too far behind the publisher's highest to detect a duplicate: publish with a new number"

// rememberPublish records the deduplication token of a publish, once it is enqueued.
func (m *Machine) rememberPublish(s *session, p *publication) {
	if p.marked {
		m.remember(s, &p.token)
	}
}

// tooOld reports whether a transaction has a publish that is too old to check for duplication.
func (m *Machine) tooOld(h *channel) bool {
	for i := range h.Pending {
		if t := &h.Pending[i].Token; !t.none() && m.recognise(h.session, t) == isTooOld {
			return true
		}
	}
	return false
}

// slideWindow drops a session's oldest deduplication ids. That counts as a reached limit only if
// they are so new that the client cannot have received their confirms.
func (m *Machine) slideWindow(s *session) {
	if s.windows[0].Stamp == m.header.Stamp {
		s.vhost.noteLimit(&m.work.Limits.SessionIDs, "a session of user", s.User)
	}
	m.dropWindow(s.windows[0])
}

// evictWindow drops the oldest deduplication ids in the whole group.
func (m *Machine) evictWindow() {
	w := m.dedup.windows.oldest()
	w.session.vhost.noteLimit(&m.work.Limits.GroupIDs, "a session of user", w.session.User)
	m.dropWindow(w)
}
