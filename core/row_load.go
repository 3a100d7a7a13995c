package core

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// Load adds a row from Checkpoint to a new Machine. Pass the rows in key order, and then call
// Loaded. The caller may reuse the slices. Errors wrap ErrRow.
func (m *Machine) Load(key, value []byte) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: empty key", ErrRow)
	}
	c := &m.loading.decoder
	*c = codec.Coder{Buf: value}
	m.loadRow(codec.Table(key[0]), c)
	if c.Err == nil && len(c.Buf) > 0 {
		c.Fail("extra bytes after the last field")
	}
	if c.Err != nil {
		return fmt.Errorf("row %x of group %d: %w", key, m.group, c.Err)
	}
	return nil
}

func (m *Machine) loadRow(t codec.Table, c *codec.Coder) {
	switch t {
	case tableHeader:
		m.loadHeader(c)
	case tableLocal:
		m.local.localRow.code(c)
		m.local.stored = true
	case tableLink:
		m.link.linkRow.code(c)
		m.link.stored = true
	case tableNode:
		n := &node{meta: meta{stored: true}}
		n.code(c)
		m.nodes = append(m.nodes, n)
	case tableVhost:
		var row vhostRow
		row.code(c)
		v := newVhost(row)
		v.stored = true
		m.addVhost(v)
	case tableSession:
		m.loadSession(c)
	case tableChannel:
		m.loadChannel(c)
	case tableFlight:
		m.loadFlight(c)
	case tableWindow:
		w := &window{meta: meta{stored: true}}
		w.code(c)
		if len(w.Digests)%digestBytes != 0 || len(w.Digests) > chunkIDs*digestBytes {
			c.Fail("a deduplication window has an invalid length")
			return
		}
		if w.session = m.ownerOf(c, w.Session); w.session != nil {
			m.dedup.add(w)
		}
	case tableTranscript:
		m.loadTranscript(c)
	case tablePage:
		m.loadPage(c)
	case tableSubscription:
		m.loadSubscription(c)
	case tableHandshakes:
		m.loadHandshakes(c)
	case tablePublisher:
		m.loadPublisher(c)
	default:
		m.loadOfVhost(t, c)
	}
}

// loadOfVhost loads the rows whose first field is their vhost.
func (m *Machine) loadOfVhost(t codec.Table, c *codec.Coder) {
	switch t {
	case tableExchange:
		var row exchangeRow
		row.code(c)
		if v := m.vhostOf(c, row.Vhost); v != nil {
			v.addExchange(row, chosen{}).stored = true
		}
	case tableQueue:
		m.loadQueue(c)
	case tableConsumer:
		m.loadConsumer(c)
	case tableBinding:
		m.loadBinding(c)
	case tableDelayed:
		m.loadDelayed(c)
	case tableStored:
		m.loadStored(c)
	case tableKey:
		m.loadKey(c)
	case tableDeferred:
		m.loadDeferred(c)
	case tablePulls:
		m.loadPulls(c)
	case tablePolicy:
		m.loadPolicy(c)
	case tableVhostParameter:
		m.loadVhostParameter(c)
	case tableTraced:
		m.loadTraced(c)
	case tableReady:
		m.loadReady(c)
	case tableAnnotations:
		m.loadAnnotations(c)
	case tableNotes:
		m.loadNotes(c)
	case tableStream:
		m.loadStream(c)
	case tablePosition:
		m.loadPosition(c)
	case tableSegment:
		m.loadSegment(c)
	default:
		isSideData := slices.ContainsFunc(m.sides, func(s flagged) bool { return s.load(m, t, c) })
		if !isSideData && !m.loadSystem(t, c) {
			c.Fail(fmt.Sprintf("table %d is unknown to this version: upgrade this node", t))
		}
	}
}

// ownerOf returns the session that a row belongs to.
func (m *Machine) ownerOf(c *codec.Coder, id uint64) *session {
	s := m.session[id]
	if s == nil && c.Err == nil {
		c.Fail("the row's session is missing")
	}
	return s
}

// vhostOf returns the vhost that a row belongs to.
func (m *Machine) vhostOf(c *codec.Coder, number uint32) *vhost {
	if c.Err != nil {
		return nil
	}
	at, ok := searchVhost(m.vhosts, number)
	if !ok {
		c.Fail("the row's vhost is missing")
		return nil
	}
	return m.vhosts[at]
}

func (m *Machine) loadQueue(c *codec.Coder) {
	var row queueRow
	row.code(c)
	if v := m.vhostOf(c, row.Vhost); v != nil {
		v.addQueue(row, chosen{}).stored = true
	}
}

func (m *Machine) loadSession(c *codec.Coder) {
	s := &session{meta: meta{stored: true}}
	s.code(c)
	if s.vhost = m.vhostOf(c, s.Vhost); s.vhost != nil {
		m.addSession(s)
	}
}

func (m *Machine) loadChannel(c *codec.Coder) {
	var row channelRow
	row.code(c)
	if c.Err != nil {
		return
	}
	s := m.session[row.Session]
	if s == nil {
		c.Fail("the channel's session is missing")
		return
	}
	h := newChannel(s, row)
	h.stored = true
	h.deriveEpochs()
	h.session.channels = append(h.session.channels, h)
}

func (m *Machine) loadConsumer(c *codec.Coder) {
	s := &consumer{meta: meta{stored: true}}
	s.code(c)
	v := m.vhostOf(c, s.Vhost)
	if v == nil {
		return
	}
	h := m.channelBy(s.Session, s.Channel)
	q := v.queue[s.Queue]
	if h == nil || q == nil {
		c.Fail("the consumer's queue or channel is missing")
		return
	}
	s.link(&m.context, q, h)
}

func (m *View) channelBy(id uint64, number uint16) *channel {
	if s := m.session[id]; s != nil {
		return s.channel(number)
	}
	return nil
}

func (m *Machine) loadBinding(c *codec.Coder) {
	b := &binding{meta: meta{stored: true}}
	b.code(c)
	if v := m.vhostOf(c, b.Vhost); v != nil {
		if err := v.linkBinding(b); err != nil {
			c.Fail(err.Error())
		}
	}
}

// linkBinding adds a binding to its vhost, and derives its other fields from the stored ones.
func (v *vhost) linkBinding(b *binding) error {
	args, err := message.ParseTable(b.Arguments)
	b.source = v.exchange[b.Source]
	if b.ToQueue {
		b.queue = v.queueByName[b.Destination]
	} else {
		b.exchange = v.exchange[b.Destination]
	}
	if err != nil || b.source == nil || (b.queue == nil && b.exchange == nil) {
		return errors.New("the binding's source or destination is missing")
	}
	b.identity = bindingIdentity(&b.bindingRow, args)
	if err := v.router.Bind(b.Source, b.dest(), b.Key, args); err != nil {
		return err
	}
	if b.Shuns != 0 {
		v.router.Exclude(b.Source, b.dest(), b.Key, args, uint8(b.Shuns))
	}
	v.indexPosition(b, args)
	v.addBinding(b)
	return nil
}

func (m *Machine) loadReady(c *codec.Coder) {
	owner, refs := c.ReadyChunk()
	v := m.vhostOf(c, uint32(owner[0]))
	if v == nil {
		return
	}
	lane := owner[2] >> 32
	for i := range refs {
		if ready.LaneOf(&refs[i]) != int(lane) {
			c.Fail("a message is stored under the wrong priority")
			return
		}
	}
	q, aside := v.queue[uint32(owner[1])], v.pendingPurgeIn(uint32(owner[1]), uint32(lane), uint32(owner[2]))
	switch {
	case (q == nil && aside == nil) || len(refs) == 0:
		c.Fail("a chunk of messages is empty, or its queue is missing")
		return
	case aside != nil:
		aside.list.Load(&m.queuePool, uint32(owner[2]), refs)
		return
	case lane >= uint64(q.ready.Count()):
		c.Fail("a chunk of messages has a priority above its queue's maximum")
		return
	}
	q.ready.Lane(int(lane)).Load(&m.queuePool, uint32(owner[2]), refs)
}

func (m *Machine) loadNotes(c *codec.Coder) {
	owner, notes := c.NoteChunk()
	v := m.vhostOf(c, uint32(owner[0]))
	if v == nil {
		return
	}
	q := v.queue[uint32(owner[1])]
	if q == nil || len(notes) == 0 {
		c.Fail("a chunk of expiry times is empty, or its queue is missing")
		return
	}
	q.notes.Load(&m.queuePool, uint32(owner[2]), notes)
}

func (m *Machine) loadFlight(c *codec.Coder) {
	owner, records := c.FlightChunk()
	if c.Err != nil {
		return
	}
	h := m.channelBy(owner[0], uint16(owner[1]))
	if h == nil || len(records) == 0 {
		c.Fail("a chunk of deliveries is empty, or its channel is missing")
		return
	}
	for i := range records {
		if q := h.session.vhost.queue[records[i].Queue]; q != nil && !q.ready.Has(ready.LaneOf(&records[i].Ref)) {
			c.Fail("a delivery has a priority above its queue's maximum")
			return
		}
	}
	h.flight.Load(&m.tagPool, owner[2], records)
}

// Loaded finishes loading, and rebuilds the state that is derived from rows. Errors wrap ErrRow.
func (m *Machine) Loaded() error {
	for _, v := range m.vhosts {
		if err := m.linkPurges(v); err != nil {
			return err
		}
		if err := v.linkPolicies(); err != nil {
			return err
		}
		m.busy = max(m.busy, v.Busy)
		for _, x := range v.exchanges {
			v.configureExchange(x)
		}
		for _, b := range v.bindings {
			v.configureBinding(b)
		}
		for q := range v.queues.all() {
			v.configure(q)
			if err := m.linkQueue(q); err != nil {
				return err
			}
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Loaded(h.LastTag)
			h.countHoldings()
			slices.SortFunc(h.consumers, func(a, b *consumer) int { return cmp.Compare(a.Number, b.Number) })
		}
	})
	for _, v := range m.vhosts {
		v.countBatchedAnnotations()
		if err := v.loadGroups(); err != nil {
			return err
		}
	}
	slices.SortFunc(m.dedup.windows.list, func(a, b *window) int { return cmp.Compare(a.Chunk, b.Chunk) })
	m.countLoaded()
	m.eachUnpacked(func(o object) {
		if x, ok := o.(timed); ok {
			m.schedule(x)
		}
	})
	for _, v := range m.vhosts {
		m.representDelays(v)
	}
	return nil
}

// countLoaded completes the references to the log and the fingerprint. loadPacked has counted the packed
// delayed messages.
func (m *Machine) countLoaded() {
	unpacked := func(v *vhost, visit func(*delayed)) { v.delayed.unpacked.each(visit) }
	m.contentsWith(unpacked, func(loc message.Loc, size uint32) { m.live.Add(uint64(loc), size) })
	m.fingerprint = m.loading.hashes + m.refHashes()
	m.loading = loading{}
	m.eachUnpacked(func(o object) {
		o.state().hash = m.rowHash(o)
		m.fingerprint += o.state().hash
	})
	for _, v := range m.vhosts {
		v.eachPackedAnnotations(func(o object) { m.fingerprint += m.rowHash(o) })
	}
}

// countHoldings adds a loaded channel's unsettled deliveries and open transaction to the totals of
// its session and of the queues.
func (h *channel) countHoldings() {
	s, v := h.session, h.session.vhost
	s.flying += int32(h.flight.Len())
	h.flight.Each(func(tag uint64, r *ledger.Record) {
		v.sizes.AddQueued(v.sizeOf(&r.Ref))
		if r.Flags&flagGathered != 0 {
			s.reserved++
		}
		if r.Flags&flagNoAck != 0 {
			s.noAck++
		} else if q := v.queueByID(r.Queue); q != nil {
			q.flying += v.sizeOf(&r.Ref)
			if q.grouped() {
				q.loadHold(h, tag, r)
			}
		}
	})
	for i := range h.Pending {
		s.pending += int32(h.Pending[i].weight())
		v.sizes.AddGathered(h.Pending[i].storedBytes())
	}
	v.sizes.AddGathered(h.PartBytes)
}

// linkQueue rebuilds a loaded queue's derived state: the round-robin order of its consumers, its
// sizes and its owner's reference to it.
func (m *Machine) linkQueue(q *queue) error {
	if !q.ready.Loaded(&m.queuePool, q.First, q.Firsts) {
		return fmt.Errorf("%w: %s should start with message %d, but its stored messages do not",
			ErrRow, q.vhost.named("queue", q.Name), q.First)
	}
	q.vhost.ready += uint64(q.ready.Len())
	q.vhost.unacked += uint64(q.Unacked)
	q.bodies = 0
	q.ready.Each(func(r ready.Ref) {
		q.bytes += q.vhost.sizeOf(&r)
		if q.vhost.isPulled(&r) {
			q.pulled++
		} else {
			q.bodies += q.bodyOf(&r)
		}
	})
	q.vhost.sizes.AddQueued(q.bytes)
	if p := q.vhost.pulls; p != nil {
		p.restock(q)
	}
	ring := slices.Collect(q.consumers.all())
	slices.SortFunc(ring, func(a, b *consumer) int { return cmp.Compare(a.Turn, b.Turn) })
	for _, c := range ring {
		if c.Turn != 0 {
			q.link(c)
		}
	}
	if q.Maker != 0 {
		s := m.session[q.Maker]
		if s == nil {
			return fmt.Errorf("%w: the session that declared the server-named %s is missing", ErrRow, q.vhost.named("queue", q.Name))
		}
		s.generated = append(s.generated, q)
	}
	if q.Owner == 0 {
		return nil
	}
	s := m.session[q.Owner]
	if s == nil {
		return fmt.Errorf("%w: the session that owns %s is missing", ErrRow, q.vhost.named("queue", q.Name))
	}
	s.exclusive = append(s.exclusive, q)
	return nil
}
