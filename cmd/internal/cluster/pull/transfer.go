package pull

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// stepTimeout bounds each wait of a transfer. A later transfer continues where one has stopped.
	stepTimeout = 5 * time.Second
	// submitBytes is the size at which a transfer submits its commands and waits for them.
	submitBytes = 1 << 20
)

var errNoFragment = errors.New("the group does not have the vhost")

// transfer is one pull of a batch of messages from one fragment to another. It can be abandoned at
// any time, because the two groups record its progress.
type transfer struct {
	*Service
	vhost    core.VhostKey
	from, to uint64 // groups
	offer    entry.PullOffer
	wants    []entry.Want

	moved int
	// askedAt is when the pending request to the sending fragment began, or nil.
	askedAt atomic.Pointer[time.Time]
}

// newTransfer prepares a pull. If wants is empty, the transfer only completes an interrupted pull.
func (s *Service) newTransfer(v core.Fragment, from *source, to uint64, wants []entry.Want) *transfer {
	// The order of the queues varies for fairness, because the last ones may not fit into the batch.
	rand.Shuffle(len(wants), func(i, j int) { wants[i], wants[j] = wants[j], wants[i] })
	t := &transfer{Service: s, vhost: v.VhostKey, from: from.group, to: to, wants: wants[:min(len(wants), core.PullMessagesMax)]}
	t.offer = entry.PullOffer{Vhost: from.Vhost, To: to, Offers: from.Offers[v.Fragments.Index(to)]}
	for _, w := range t.wants {
		t.offer.Wants = entry.AppendWant(t.offer.Wants, w)
	}
	return t
}

// run lets the sending fragment drop the previous batch of messages, which has arrived, and moves
// the next one.
func (t *transfer) run(ctx context.Context) error {
	receipt, err := t.safeReceipt(ctx)
	if err != nil {
		return err
	}
	t.offer.Received = receipt.Received
	var b batch
	var queryErr error
	err = t.atOrigin(ctx, func(ctx context.Context) error {
		return t.groups.Commit(ctx, t.from, entry.Append(nil, &t.offer), func() bool {
			b, queryErr = batchQuery.Ask(ctx, t.groups, t.from, batchRequest{t.vhost, t.to, t.offer.Offers})
			return queryErr == nil && b.Offered
		})
	})
	if err != nil {
		return errors.Join(err, queryErr)
	}
	for more := true; more && err == nil; {
		more, err = t.submitSome(ctx, b.Messages, &receipt)
	}
	return err
}

// release lets the sending fragment drop the messages that have arrived. It makes one attempt,
// since the next transfer releases them too.
func (t *transfer) release(ctx context.Context) {
	if receipt, err := t.safeReceipt(ctx); err == nil {
		stale := entry.PullOffer{Vhost: t.offer.Vhost, To: t.to, Received: receipt.Received, Offers: t.offer.Offers}
		_ = t.groups.Propose(t.from, entry.Append(nil, &stale))
	}
}

func (t *transfer) safeReceipt(ctx context.Context) (core.Receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	receipt, err := safeReceiptQuery.Ask(ctx, t.groups, t.to, peerRequest{t.vhost, t.from})
	if err == nil && receipt.Vhost == 0 {
		err = errNoFragment
	}
	return receipt, err
}

// atOrigin runs a request to the sending fragment, and records its start, so that an unresponsive
// fragment is noticed.
func (t *transfer) atOrigin(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	t.askedAt.Store(new(time.Now()))
	defer t.askedAt.Store(nil)
	return step(ctx)
}

// submitSome sends the next messages to the receiving fragment, and waits until they are applied.
// It advances receipt, which records how much has arrived.
func (t *transfer) submitSome(ctx context.Context, messages []core.InTransit, receipt *core.Receipt) (more bool, err error) {
	commands, contents := core.Carry(messages, t.from, receipt, submitBytes)
	if len(commands) == 0 {
		return false, nil
	}
	var bodies [][]byte
	err = t.atOrigin(ctx, func(ctx context.Context) (err error) {
		bodies, err = t.groups.Replica(t.from).Contents(ctx, contents)
		return err
	})
	if err != nil {
		return false, err
	}
	encoded, accepts := encode(commands, bodies)
	if err := t.groups.Replica(t.to).Submit(encoded, len(commands)); err != nil {
		return false, err
	}
	if err := t.awaitReceipt(ctx, *receipt); err != nil {
		return false, err
	}
	t.moved += accepts
	t.o.Pulled(accepts, totalBytes(contents))
	return true, nil
}

// encode puts the message bodies into their commands, and returns the encoded commands with the
// number of messages.
func encode(commands []entry.Carrier, contents [][]byte) (encoded []byte, messages int) {
	for i, cmd := range commands {
		cmd.SetContent(contents[i])
		if cmd.Kind() == entry.KindPullAccept {
			messages++
		}
		encoded = entry.Append(encoded, cmd)
	}
	return encoded, messages
}

func totalBytes(contents []message.Part) (n int) {
	for _, c := range contents {
		n += int(c.Size)
	}
	return n
}

// awaitReceipt waits until the receiving fragment has accepted the pulled messages up to the
// position want.
func (t *transfer) awaitReceipt(ctx context.Context, want core.Receipt) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return t.groups.Await(ctx, t.to, func() bool {
		got, err := receiptQuery.Ask(ctx, t.groups, t.to, peerRequest{t.vhost, t.from})
		return err == nil && (got.Received > want.Received || (got.Received == want.Received && got.Parts >= want.Parts))
	})
}
