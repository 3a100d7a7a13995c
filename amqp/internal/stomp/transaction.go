package stomp

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	// transactionsMax limits the open transactions of a connection.
	transactionsMax = 64
	// transactedMax limits the acknowledgements and receipts that wait in a connection's transactions,
	// and the runs of consecutive deliveries that one commit settles.
	transactedMax = 1 << 16
)

// transaction is an open transaction. Its messages wait on its channel in the state machine, and
// its acknowledgements wait here.
type transaction struct {
	channel          uint16
	acknowledgements []acknowledgement
	receipts         []output // of its SEND frames
	failure          string   // the first error of one of its frames; it prevents the commit
}

// transactionOf returns the transaction of a frame, or nil if the frame names none.
func (r *receiver) transactionOf(f *frame) (*transaction, *fault) {
	id, ok := f.lookup("transaction")
	if !ok {
		return nil, nil
	}
	if t := r.transactions[id]; t != nil {
		return t, nil
	}
	return nil, skipped(titleTransaction, "the transaction %.100q is not open: send BEGIN first", id)
}

// checkTransacted returns an error if no transaction may get another acknowledgement or receipt.
func (r *receiver) checkTransacted() *fault {
	n := 0
	for _, t := range r.transactions {
		n += len(t.acknowledgements) + len(t.receipts)
	}
	if n < transactedMax {
		return nil
	}
	return transactionTooLarge()
}

func transactionTooLarge() *fault {
	return fatal(titleTransaction, "open transactions may have at most %d acknowledgements and receipts: commit sooner", transactedMax)
}

func (r *receiver) begin(f *frame) *fault {
	id, ok := f.lookup("transaction")
	switch {
	case !ok:
		return missing("Missing transaction", f, "transaction")
	case r.transactions[id] != nil:
		return skipped(titleTransaction, "the transaction %.100q is already open", id)
	case len(r.transactions) == transactionsMax:
		return fatal(titleTransaction, "a connection may have at most %d open transactions", transactionsMax)
	}
	const first = mainChannel + 1
	var used [transactionsMax]bool
	for _, t := range r.transactions {
		used[t.channel-first] = true
	}
	ref := entry.Ref{Channel: first + uint16(slices.Index(used[:], false))}
	r.transactions[strings.Clone(id)] = &transaction{channel: ref.Channel}
	r.session.Do(&entry.ChannelOpen{Ref: ref})
	r.session.Do(&entry.TxSelect{Ref: ref})
	r.inOrder(receiptOf(f))
	return nil
}

// endTransaction handles COMMIT and ABORT. After an ABORT, the acknowledged messages are
// unacknowledged again.
func (r *receiver) endTransaction(f *frame) *fault {
	t, err := r.transactionOf(f)
	if t == nil {
		return cmp.Or(err, missing("Missing transaction", f, "transaction"))
	}
	delete(r.transactions, f.text("transaction", ""))
	if f.command == "COMMIT" {
		err = r.commit(t, receiptOf(f))
	} else {
		r.inOrder(receiptOf(f))
	}
	r.session.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: t.channel}})
	for _, a := range t.acknowledgements {
		a.sub.reserved--
		r.requeue(a.sub)
	}
	return err
}

// commit encodes a transaction's commit. Later frames wait for its result, because a refusal on the
// transaction's channel would not stop them.
func (r *receiver) commit(t *transaction, done output) *fault {
	if t.failure != "" {
		return fatal(titleTransaction, "the transaction is aborted, because one of its frames has failed: %s", t.failure)
	}
	settled, ofStreams, err := r.settlements(t)
	if err != nil {
		return err
	}
	r.phase = committing
	resume := onReceiver(func(r *receiver) {
		r.settle(entry.Accepted, ofStreams)
		if r.phase == committing {
			r.phase = running
			r.FlowChanged()
		}
	})
	r.replies.expect(committed, append(t.receipts, resume, done)...)
	r.session.Do(&entry.Discharge{Ref: entry.Ref{Channel: t.channel}, Settled: settled})
	return nil
}

// settlements encodes a transaction's acknowledgements for entry.Discharge. It returns the tags of
// stream deliveries separately, because the state machine does not track those.
func (r *receiver) settlements(t *transaction) (encoded []byte, ofStreams []uint64, _ *fault) {
	var runs []entry.Settle
	for _, a := range t.acknowledgements {
		tags, err := r.covered(a)
		if err != nil {
			return nil, nil, err
		}
		for _, tag := range tags {
			switch last := len(runs) - 1; {
			case endpoint.OfStream(tag):
				ofStreams = append(ofStreams, tag)
			case last >= 0 && runs[last].Outcome == a.outcome && runs[last].Last+1 == tag:
				runs[last].Last = tag
			case len(runs) == transactedMax:
				return nil, nil, transactionTooLarge()
			default:
				runs = append(runs, entry.Settle{Ref: onMain, Outcome: a.outcome, First: tag, Last: tag})
			}
		}
	}
	for _, run := range runs {
		encoded = entry.Append(encoded, &entry.Modify{Settle: run})
	}
	return encoded, ofStreams, nil
}
