package v10

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// settlesMax limits the settlements of one transaction. Consecutive deliveries with the same
// outcome count as one.
const settlesMax = 1 << 16

// remarksBytesMax bounds the annotations of a transaction's modified outcomes together. One
// disposition repeats its annotations for every delivery in its range.
const remarksBytesMax = 1 << 20

// transaction is a declared transaction. Its messages wait on a dedicated channel, and its
// settlements wait here. Both take effect atomically at the discharge.
type transaction struct {
	channel       uint16
	by            *inLink            // the coordinator link that declared the transaction
	assembling    *inLink            // the link whose incomplete message has pieces on the channel
	incomplete    map[*assembly]bool // its messages whose last frame has not arrived
	remarksBytes  int                // total size of the annotations in settles
	settles       []pendingSettle
	ending        *ending
	accepts       []byte // the encoded transactional state that accepts a message
	rollbackCause string // why the transaction must roll back; "" if it may commit
}

// pendingSettle is a settlement that waits for the end of its transaction.
type pendingSettle struct {
	entry.Modify
	endedBefore uint32 // the value of receiver.ended for its channel
}

// ending is the writing goroutine's state of a transaction, from which it builds the reply to the
// client's commit or rollback (discharge).
type ending struct {
	link      *link // the link on which the discharge arrived; nil for none
	delivery  uint32
	fail      bool // the client requested a rollback
	committed bool
	why       string // why the transaction was not committed
	settles   []pendingSettle
}

// control processes a message to the transaction coordinator, which begins, commits or rolls back a
// transaction.
func (r *receiver) control(l *inLink, body []byte) *fault {
	id := l.message.id
	section, err := amqp10.Parse(body)
	if err != nil {
		return malformed(err)
	}
	value, _ := section.(amqp10.Described)
	b := amqp10.Append(nil, value.Value)
	if wire.Is(b, wire.CodeDeclare) {
		var x wire.Declare
		if wire.Decode(b, &x) == nil && x.GlobalID != nil {
			return refuse(notImplemented, "distributed transactions are not implemented: declare without a global-id")
		}
		return r.declare(l, id)
	}
	var x wire.Discharge
	if err := wire.Decode(b, &x); err != nil {
		return malformed(err)
	}
	t := r.transactions[string(x.TransactionID)]
	if t == nil {
		return refuse(unknownTransaction, "no transaction %x", x.TransactionID)
	}
	delete(r.transactions, string(x.TransactionID))
	delete(t.by.declared, string(x.TransactionID))
	r.discharge(t, &ending{link: l.link, delivery: id, fail: x.Fail, settles: t.settles})
	return nil
}

func (r *receiver) declare(l *inLink, delivery uint32) *fault {
	channel := r.channels.take("transaction")
	if channel == 0 {
		return refuse(limitExceeded, "a connection may have at most %d links and transactions", channelsMax)
	}
	if r.ended == nil {
		r.ended = map[uint16]uint32{}
	}
	r.declared++
	id := binary.BigEndian.AppendUint32(nil, r.declared)
	t := &transaction{channel: channel, by: l, incomplete: map[*assembly]bool{}, ending: &ending{}}
	t.accepts = wire.Append(nil, &wire.TransactionalState{TransactionID: id, Outcome: accepted})
	if l.declared == nil {
		l.declared = map[string]*transaction{}
	}
	r.transactions[string(id)] = t
	l.declared[string(id)] = t
	ref := entry.Ref{Channel: channel}
	r.out.Notify(callNotice{channel, t.ending})
	r.session.Do(&entry.ChannelOpen{Ref: ref})
	r.session.Do(&entry.TxSelect{Ref: ref})
	r.out.Notify(outcomeNotice{l.link, delivery, false, wire.Append(nil, &wire.Declared{TransactionID: id})})
	return nil
}

// discharge commits or rolls back a transaction. If the argument end is nil, it rolls back without
// a reply to the client.
func (r *receiver) discharge(t *transaction, end *ending) {
	ref := entry.Ref{Channel: t.channel}
	if end == nil {
		end = &ending{fail: true, settles: t.settles}
	}
	if len(t.settles) > settlesMax && t.rollbackCause == "" {
		t.rollbackCause = fmt.Sprintf("it has more than %d settlements", settlesMax)
	}
	if t.rollbackCause == "" && slices.ContainsFunc(t.settles, r.isStale) {
		t.rollbackCause = "a link with a delivery of the transaction has been detached: retry the transaction"
	}
	if len(t.incomplete) > 0 && t.rollbackCause == "" { // the cause also keeps their rest from the channel, which is reused
		t.rollbackCause = "one of its messages is incomplete: send the last frame before the commit"
	}
	end.why = t.rollbackCause
	r.out.Notify(endingNotice{t.ending, end})
	if !end.fail && t.rollbackCause == "" {
		x := &entry.Discharge{Ref: ref}
		for _, settled := range t.settles { // changes copies, because a rollback needs the originals
			if own := r.session.termini[settled.Channel]; own != nil {
				settled.Ref = own.Attachment()
				settled.Channel = terminusChannel
			}
			x.Settled = entry.Append(x.Settled, &settled.Modify)
		}
		r.session.Do(x)
	}
	r.session.Do(&entry.ChannelClose{Ref: ref, Reply: true})
}

// inTransaction returns the transaction and the outcome in a transactional state. For any other
// state it returns nil and that state.
func (r *receiver) inTransaction(state []byte) (t *transaction, outcome []byte, f *fault) {
	if state == nil || !wire.Is(state, wire.CodeTransactionalState) {
		return nil, state, nil
	}
	var x wire.TransactionalState
	if err := wire.Decode(state, &x); err != nil {
		return nil, nil, malformed(err)
	}
	if t = r.transactions[string(x.TransactionID)]; t == nil {
		f = refuse(unknownTransaction, "no transaction %x", x.TransactionID)
	}
	return t, x.Outcome, f
}

// takesPiece reports whether a piece of a link's large message may go to the transaction's channel. The pieces of two
// messages would be joined into one body there.
func (t *transaction) takesPiece(l *inLink) bool {
	if t.assembling != nil && t.assembling != l && t.rollbackCause == "" {
		t.rollbackCause = "two of its messages above 512 KiB were incomplete at the same time: send one after the other"
	}
	t.assembling = l
	return t.rollbackCause == ""
}

// settle records a settlement that takes effect when the transaction commits.
func (t *transaction) settle(d delivery, how outcome, endedBefore uint32) {
	t.remarksBytes += len(how.remarks)
	if t.remarksBytes > remarksBytesMax {
		if how.remarks = ""; t.rollbackCause == "" {
			t.rollbackCause = fmt.Sprintf("the annotations of its modified outcomes exceed %d bytes", remarksBytesMax)
		}
	}
	next := how.command(d)
	if n := len(t.settles); n > 0 && how.remarks == "" {
		if x := &t.settles[n-1]; x.Channel == d.channel && x.endedBefore == endedBefore && x.Outcome == next.Outcome &&
			x.Until == next.Until && x.Remarks == nil && x.Last+1 == d.tag {
			x.Last = d.tag
			return
		}
	}
	t.settles = append(t.settles, pendingSettle{next, endedBefore})
}

// isStale reports whether a settlement's link has ended. The next link on its channel uses the same tags, so the
// settlement would then cover other messages.
func (r *receiver) isStale(x pendingSettle) bool { return r.ended[x.Channel] != x.endedBefore }

// giveBack requeues the deliveries that were settled in a rolled-back transaction. It does so in
// their original order, because a consumer with credit gets each one again immediately.
func (r *receiver) giveBack(settles []pendingSettle) {
	settles = slices.DeleteFunc(settles, r.isStale)
	slices.SortFunc(settles, func(a, b pendingSettle) int {
		return cmp.Or(cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.First, b.First))
	})
	for _, x := range settles {
		for tag := x.First; tag <= x.Last; tag++ {
			r.session.Settle(x.Channel, entry.Modified, false, tag, tag)
		}
	}
}

// dropTransactions rolls back the open transactions of a coordinator link that has ended.
func (r *receiver) dropTransactions(l *inLink) {
	for id, t := range l.declared {
		delete(r.transactions, id)
		r.discharge(t, nil)
	}
}

type (
	// outcomeNotice settles one transfer.
	outcomeNotice struct {
		*link
		delivery uint32
		settled  bool // pre-settled, so the client expects no disposition
		state    []byte
	}
	// endingNotice says how a transaction ends.
	endingNotice struct{ of, how *ending }
)

func (n outcomeNotice) send(s *sender) {
	if l := s.links[n.channel]; l != nil && l.link == n.link && !l.ended {
		l.answered++
		if !n.settled {
			s.outcome(l, n.delivery, n.delivery, n.state)
		}
		s.grant(l, false)
	}
}

func (n endingNotice) send(*sender) {
	why := n.of.why // set if one of the transaction's messages was refused earlier
	if *n.of = *n.how; why != "" {
		n.of.why = why
	}
}

// hear handles the state machine's events for a transaction. The last event is the close of its
// channel.
func (x *ending) hear(s *sender, e *session.Event) {
	switch {
	case e.Kind == core.EffectRefused:
		x.why = e.Text
	case e.Kind == core.EffectReply && e.Command == entry.KindDischarge:
		x.committed = true
	case e.Kind == core.EffectReply && e.Command == entry.KindChannelClose:
		s.hangUp(e.Channel)
		s.shared.readers.Discharge(x, x.committed)
		if !x.committed && len(x.settles) > 0 {
			s.call(func(r *receiver) { r.giveBack(x.settles) })
		}
		if x.link == nil {
			return
		}
		state := accepted
		if !x.committed && !x.fail {
			state = wire.Append(nil, &wire.Rejected{Error: encoded(refuse(rolledBack, "%s", x.why))})
		}
		outcomeNotice{x.link, x.delivery, false, state}.send(s)
	}
}
