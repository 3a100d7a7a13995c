package pull

import (
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// stocksPerPage limits the queues in one query for messages to pull, and so the time for which it
// keeps a group from applying entries.
const stocksPerPage = 1024

// standbyWait is how long a replica waits for the standby within one query.
const standbyWait = 1500 * time.Millisecond

type supplyRequest struct {
	Vhost core.VhostKey
	Queue string // "" for all
	From  int
}

// peerRequest asks a fragment for the state of its pulls with the fragment in the group Peer.
type peerRequest struct {
	Vhost core.VhostKey
	Peer  uint64
}

type batchRequest struct {
	Vhost  core.VhostKey
	To     uint64
	Offers uint64 // identifies the offer that has set the batch aside
}

// batch is the messages in transit to one fragment.
type batch struct {
	Offered  bool // the offer has been applied, or superseded
	Messages []core.InTransit
}

// demandRequest describes the client command for which messages are to be pulled: a basic.get or a
// new consumer of Queue, or else an AMQP 1.0 drain.
type demandRequest struct {
	Vhost   core.VhostKey
	Queue   string
	Drain   entry.Credit
	Consume bool
}

var (
	supplyQuery = groups.NewQuery("pull-supply", func(m *core.View, x supplyRequest) core.Supply {
		return m.Supply(x.Vhost, x.Queue, x.From, stocksPerPage)
	})
	receiptQuery = groups.NewQuery("pull-receipt", func(m *core.View, x peerRequest) core.Receipt { return m.Receipt(x.Vhost, x.Peer) })
	demandQuery  = groups.NewQuery("pull-demand", func(m *core.View, x demandRequest) core.Demand {
		if x.Drain.Drain {
			return m.DrainDemand(x.Vhost, x.Drain)
		}
		if x.Consume {
			return m.ConsumeDemand(x.Vhost, x.Queue)
		}
		return m.GetDemand(x.Vhost, x.Queue)
	})

	// These two queries return only once a synchronous standby has replicated the state in their
	// results.
	safeReceiptQuery = groups.NewServedQuery[peerRequest, core.Receipt]("pull-safe-receipt")
	batchQuery       = groups.NewServedQuery[batchRequest, batch]("pull-batch")
)

func (s *Service) serveReceipt(r *groups.Replica, x peerRequest) (receipt core.Receipt, err error) {
	r.View(func(m *core.View) { receipt = m.Receipt(x.Vhost, x.Peer) })
	return receipt, s.awaitStandby(r, x.Vhost.Name)
}

func (s *Service) serveBatch(r *groups.Replica, x batchRequest) (b batch, err error) {
	r.View(func(m *core.View) { b.Messages, b.Offered = m.InTransit(x.Vhost, x.To, x.Offers) })
	if len(b.Messages) > 0 {
		err = s.awaitStandby(r, x.Vhost.Name)
	}
	return b, err
}

var (
	errFed     = errors.New("the replica is catching up")
	errStandby = errors.New("waiting for the synchronous standby")
)

// awaitStandby waits until a synchronous standby has everything that a replica has applied.
func (s *Service) awaitStandby(r *groups.Replica, vhost string) error {
	if !r.Current() { // this node's gate tracks the leader's feed, not the local replica
		return errFed
	}
	ctx, cancel := context.WithTimeout(context.Background(), standbyWait)
	defer cancel()
	if s.o.AwaitStandby(ctx, r.ID, vhost) != nil {
		return errStandby
	}
	return nil
}
