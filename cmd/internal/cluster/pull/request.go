package pull

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// requestTimeout is how long a basic.get or a drain waits for messages of other fragments.
	requestTimeout = stepTimeout
	// supplyTimeout is how long a basic.get or a drain waits to learn whether other fragments have
	// messages.
	supplyTimeout = time.Second
)

// Before pulls the messages that cmd will take from the fragment in a group, and returns when they
// are there. cmd is an entry.Get or an entry.Credit that drains; their credit does not last, so the
// group's leader never sees it. Or cmd is an entry.Consume, whose first deliveries would precede
// the leader's pull. This node must be registered in the group.
func (s *Service) Before(cmd entry.Command, v core.Fragment, group uint64) {
	request := demandRequest{Vhost: v.VhostKey}
	switch x := cmd.(type) {
	case *entry.Get:
		request.Queue = x.Queue
	case *entry.Consume:
		request.Queue = x.Queue
		request.Consume = true
	case *entry.Credit:
		request.Drain = *x
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	origins := slices.DeleteFunc(slices.Clone(v.Fragments.Groups()), func(id uint64) bool { return id == group || !s.available(id) })
	s.groups.Synchronize(ctx, append([]uint64{group}, origins...))
	for pause, repeated := firstPoll, false; ; {
		d, err := demandQuery.Ask(ctx, s.groups, group, request)
		if !request.Consume { // a get has no use for further messages
			d.Spare = min(d.Spare, max(d.Credit, d.Room))
		}
		if err != nil || d.Credit+d.Room+d.Spare == 0 {
			return
		}
		sources := s.suppliesOf(ctx, v, origins, d.Name)
		if repeated { // or two consumers that begin together would take messages from each other
			sources = slices.DeleteFunc(sources, func(x *source) bool { return len(x.Stocks) > 0 && x.Stocks[0].Stranded > 0 })
		}
		wants := plan([]core.Demand{d}, byQueue(sources), nil)
		moved, failed := s.transferEach(ctx, v, group, sources, wants)
		origins = slices.DeleteFunc(origins, func(id uint64) bool { return slices.Contains(failed, id) })
		if request.Consume && moved > 0 && ctx.Err() == nil { // an origin may have further priorities
			repeated = true
			continue
		}
		// A pull moves nothing if a concurrent pull has come first, so it is then retried.
		if len(wants) == 0 || moved > 0 || !task.Sleep(ctx, pause) {
			return
		}
		pause *= 2
	}
}

// transferEach pulls the planned messages from each fragment. It returns their number, and the
// fragments from which the pull failed.
func (s *Service) transferEach(
	ctx context.Context, v core.Fragment, group uint64, sources []*source, wants map[uint64][]entry.Want,
) (moved int, failed []uint64) {
	for _, from := range sources {
		if len(wants[from.group]) == 0 {
			continue
		}
		t := s.newTransfer(v, from, group, wants[from.group])
		if t.run(ctx) != nil {
			s.o.Failed()
			failed = append(failed, from.group)
			continue
		}
		moved += t.moved
		t.release(ctx)
	}
	return moved, failed
}

// suppliesOf returns which messages of a queue can be pulled from those groups that answer in time.
func (s *Service) suppliesOf(ctx context.Context, v core.Fragment, ids []uint64, queue string) (sources []*source) {
	ctx, cancel := context.WithTimeout(ctx, supplyTimeout)
	defer cancel()
	answers, _ := supplyQuery.AskEach(ctx, s.groups, ids, supplyRequest{Vhost: v.VhostKey, Queue: queue})
	for _, id := range ids {
		if x := answers[id]; x.Vhost != 0 {
			sources = append(sources, &source{id, s.groups.Now(id).UnixMilli(), x})
		}
	}
	return sources
}
