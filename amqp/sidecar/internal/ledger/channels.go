package ledger

import (
	"maps"
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// pendingRequests limits the unanswered requests that are remembered for a channel. Only a channel that its broker
// has closed can have more, and those get no reply.
const pendingRequests = 1 << 16

// channels is the little that the sidecar knows of AMQP: which requests have their replies, and where transactions
// begin and end. Only a session that has lost its history needs either.
type channels map[uint16]*channel

type channel struct {
	pending []request
	closed  uint64 // the offset of the last answered channel.close

	transacted     bool
	settlesPlainly bool          // it has settled deliveries outside a transaction
	withResults    bool          // the last transaction with settlements has had publishes too
	open           transaction   // valid if transacted is set
	ended          []transaction // those that the log still has
}

type request struct {
	id     wire.ID
	offset uint64
}

// transaction is a range of a channel's input.
type transaction struct {
	from, to           uint64 // the offsets of its first publish, which is 0 for none, and of its end
	settles, committed bool
}

// noteInput records an application's method at an offset. The log begins at first.
func (x channels) noteInput(number uint16, id wire.ID, args []byte, offset, first uint64) {
	h := x[number]
	if h == nil {
		h = new(channel)
		x[number] = h
	}
	if id == exact.KindDischarge.ID() {
		h.open.settles = exact.Settles(id, args)
	}
	switch exact.CountsAs(id) {
	case wire.IDBasicPublish:
		if h.transacted && h.open.from == 0 {
			h.open.from = offset
		}
	case wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject:
		h.open.settles = h.transacted
		h.settlesPlainly = h.settlesPlainly || !h.transacted
	case wire.IDTxSelect:
		h.transacted = true
	case wire.IDTxCommit, wire.IDTxRollback:
		h.endTransaction(id != wire.IDTxRollback, offset, first)
	case wire.IDChannelClose, wire.IDChannelCloseOk:
		h.endTransaction(false, offset, first)
		h.transacted = false
	}
	if exact.HasReply(id, args) && len(h.pending) < pendingRequests {
		h.pending = append(h.pending, request{id, offset})
	}
}

func (h *channel) endTransaction(committed bool, offset, first uint64) {
	for len(h.ended) > 0 && h.ended[0].to < first {
		h.ended = h.ended[1:]
	}
	if h.open.from != 0 {
		h.ended = append(h.ended, transaction{h.open.from, offset, h.open.settles, committed})
	}
	if h.open.settles {
		h.withResults = h.open.from != 0
	}
	h.open = transaction{}
}

// CommitsResults reports whether the application commits its results together with its acknowledgements.
func (l *Ledger) CommitsResults() (commits bool) {
	for _, h := range l.channels {
		if h.settlesPlainly {
			return false
		}
		commits = commits || h.withResults
	}
	return commits
}

// transactionAt returns the transaction of the publish at an offset, or nil.
func (h *channel) transactionAt(offset uint64) *transaction {
	t := &h.open
	if at := sort.Search(len(h.ended), func(i int) bool { return h.ended[i].to > offset }); at < len(h.ended) {
		t = &h.ended[at]
	}
	if t.from == 0 || offset < t.from {
		return nil
	}
	return t
}

// Reply is a broker's answer to a request.
type Reply struct {
	Channel uint16
	ID      wire.ID
}

// NoteReply records that the application has a reply.
func (l *Ledger) NoteReply(r Reply) {
	h := l.channels[r.Channel]
	if h == nil || len(h.pending) == 0 {
		return
	}
	at := 0
	if r.ID == wire.IDChannelOpenOk || r.ID == wire.IDChannelCloseOk { // a failed channel has left earlier requests unanswered
		at = slices.IndexFunc(h.pending, func(q request) bool { return q.id+1 == r.ID })
	}
	if r.ID == wire.IDChannelCloseOk && at >= 0 {
		h.closed = h.pending[at].offset
	}
	h.pending = h.pending[at+1:]
}

// AppendRequests appends the frames that tell a node which requests of the log have their replies.
func (l *Ledger) AppendRequests(frames []byte) []byte {
	for _, number := range slices.Sorted(maps.Keys(l.channels)) {
		h := l.channels[number]
		r := exact.Requests{Channel: number, Unanswered: l.End, Closed: h.closed}
		if len(h.pending) > 0 {
			r.Unanswered = h.pending[0].offset
		}
		if r.Unanswered < l.End || r.Closed > l.First {
			frames = exact.Append(frames, &r)
		}
	}
	return frames
}
