package remotegate

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/gate"
)

// Service supports synchronous replication on nodes without a replica. Such a node waits for the
// standby through a replica, and pins the bodies of its withheld deliveries there.
type Service struct {
	groups *groups.Set
	gate   *gate.Gate
}

// New returns a Service, and registers its handler for the other nodes.
func New(set *groups.Set, g *gate.Gate) *Service {
	s := &Service{groups: set, gate: g}
	set.Serve(kindAwait, s.serveAwait)
	return s
}

// kindAwait requests that a replica wait until the standby has the present state of the vhost that
// the request's body names.
const kindAwait = "await standby"

// awaitTurn is how long a replica waits for the standby within one request.
const awaitTurn = 1500 * time.Millisecond

// AwaitStandby waits for a synchronous standby, even in a group without a local replica. The wait
// covers every entry that was committed before the call.
func (s *Service) AwaitStandby(ctx context.Context, group uint64, vhost string) error {
	r := s.groups.Replica(group)
	if r == nil || r.Current() {
		return s.gate.Await(ctx, group, vhost)
	}
	index, err := r.Raft().Committed(ctx)
	for err == nil {
		if _, err = r.FetchFrom(ctx, s.groups.Status(group).Leader, groups.Request{
			Kind:  kindAwait,
			Index: index,
			Body:  []byte(vhost),
		}); err == nil {
			break
		}
		task.Sleep(ctx, awaitTurn/10)
		err = ctx.Err()
	}
	return err
}

func (s *Service) serveAwait(r *groups.Replica, vhost []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), awaitTurn)
	defer cancel()
	if !r.Current() || s.gate.Await(ctx, r.ID, string(vhost)) != nil {
		return nil, groups.ErrLater
	}
	return nil, nil
}

// PinHeld asks the replicas of remote groups to keep the message bodies of effects that this node
// has withheld for at least groups.PinInterval. It runs until ctx is done.
func (s *Service) PinHeld(ctx context.Context) {
	type held struct {
		group uint64
		message.Part
	}
	var before map[held]bool
	for task.Tick(ctx, groups.PinInterval) {
		now := map[held]bool{}
		for _, r := range s.groups.Replicas()[1:] {
			if r.Current() {
				continue
			}
			var old []message.Part
			s.gate.Contents(r.ID, func(loc message.Loc, size uint32) {
				x := held{r.ID, message.Part{Loc: loc, Size: size}}
				if before[x] && !now[x] {
					old = append(old, x.Part)
				}
				now[x] = true
			})
			if len(old) > 0 {
				r.Pin(ctx, old)
			}
		}
		before = now
	}
}
