package core

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// IncompleteMax limits a session's deliveries that are received and not completed. An endpoint
// must pause its deliveries at this number.
const IncompleteMax = 1024

// receiptBytes is the size of an encoded entry.Receipt.
const receiptBytes = 4

type handshakesRow struct {
	Session    uint64
	Receipts   []byte   // of the publishes that are not released; big-endian and sorted
	Incomplete []uint16 // see SubscriberState
	attemptsRow
}

// handshakes is the state of a session's unfinished transfers.
type handshakes struct {
	meta
	handshakesRow
}

func (k *handshakes) key(dst []byte) []byte { return codec.Key(dst, tableHandshakes, k.Session) }

func (k *handshakesRow) code(c *codec.Coder) {
	c.U64(&k.Session)
	c.Bytes(&k.Receipts)
	codec.Each(c, &k.Incomplete, c.U16)
	k.attemptsRow.code(c)
}

// search returns the receipt with a packet id, or 0, and the offset at which it belongs.
func (k *handshakes) search(id uint16) (found entry.Receipt, offset int) {
	receipt := func(i int) entry.Receipt { return entry.Receipt(binary.BigEndian.Uint32(k.Receipts[i*receiptBytes:])) }
	at, ok := sort.Find(len(k.Receipts)/receiptBytes, func(i int) int { return cmp.Compare(id, receipt(i).ID()) })
	if ok {
		found = receipt(at)
	}
	return found, at * receiptBytes
}

// changeHandshakes returns a session's handshakes, marked as changed.
func (s *session) changeHandshakes(cx *context) *handshakes {
	k := codec.Allocated(&s.subscriber.handshakes)
	k.Session = s.ID
	cx.steps += (len(k.Receipts)/8 + len(k.Incomplete)) / pointersMoved
	cx.touch(k)
	return k
}

// applyTopicPublish applies a publish that is retained or has a receipt.
func (m *Machine) applyTopicPublish(p *publication) {
	x := &p.cmd
	h := m.subscriberChannel(&x.Ref)
	if h == nil {
		if m.observer != nil {
			m.observePublish(nil, x, p.loc)
		}
		return
	}
	if x.Receipt == 0 {
		m.publishAndRetain(h, p)
		return
	}
	k := h.session.changeHandshakes(&m.context)
	known, at := k.search(x.Receipt.ID())
	if known == x.Receipt {
		m.observeStopped(h, x, p.loc, IncidentDuplicate, "dropped as a duplicate: its session had already published it with this packet id")
		h.dropParts(&m.context)
		m.counts.Duplicates++
		h.confirm(&m.context, EffectConfirmed, "")
		return
	}
	// A known packet id with another checksum is a new message. That happens if an asynchronous
	// failover has lost the client's release of the id.
	if !m.publishAndRetain(h, p) {
		return
	}
	if known == 0 {
		k.Receipts = slices.Insert(k.Receipts, at, make([]byte, receiptBytes)...)
	}
	binary.BigEndian.PutUint32(k.Receipts[at:], uint32(x.Receipt))
}

func (m *Machine) applyHandshake(x *entry.Handshake) {
	h := m.subscriberChannel(&x.Ref)
	if h == nil {
		return
	}
	k, code := h.session.changeHandshakes(&m.context), CodeOK
	switch x.Step {
	case entry.PublishReleased:
		if known, at := k.search(x.ID); known != 0 {
			k.Receipts = slices.Delete(k.Receipts, at, at+receiptBytes)
		} else {
			code = CodeNotFound
		}
	case entry.DeliveryReceived:
		if len(k.Incomplete) < IncompleteMax && !slices.Contains(k.Incomplete, x.ID) {
			k.Incomplete = append(k.Incomplete, x.ID)
		}
		if h.unsettled(x.Tag) {
			m.drop(h, x.Tag)
		}
	case entry.OrphansRequested:
		m.resendOrphans(h)
		return
	default:
		k.Incomplete = slices.DeleteFunc(k.Incomplete, func(id uint16) bool { return id == x.ID })
		return
	}
	if e := m.reply(h, x.Kind(), false); e != nil {
		e.Messages = uint32(x.Step)
		e.Count = uint32(x.ID)
		e.Code = code
	}
}
