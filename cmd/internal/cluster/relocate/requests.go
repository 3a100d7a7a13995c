package relocate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// This file has the operator's requests. Each names a vhost by its id.

// obstacle is the reason why a vhost cannot move.
type obstacle string

func (o obstacle) Error() string { return string(o) }

// sameGoal reports whether two moves have the same goal: the same single group, or the same number
// of fragments.
func sameGoal(a, b []uint64) bool { return len(a) == len(b) && (len(a) > 1 || slices.Equal(a, b)) }

// Begin records the move of a vhost to one group, or into a fragment in each of several. It does
// nothing if that move is under way or done.
func (s *Service) Begin(ctx context.Context, id string, to []uint64) error {
	return s.request(ctx, id, func(v *vhost) error {
		switch {
		case v.Missing != nil:
			return api.Conflict{Err: fmt.Errorf("vhost '%s' cannot move, because its data is missing: run understudy problems", v.Name)}
		case sameGoal(v.To, to) && (v.advancing() || v.committed()):
			return nil
		case v.Relocation.Moving:
			return api.Conflict{
				Err: fmt.Errorf("another move of vhost '%s' is at the step %s: wait for its end, or cancel it", v.Name, v.Step),
			}
		case sameGoal(v.Groups(), to):
			return api.Conflict{Err: fmt.Errorf("vhost '%s' is there already", v.Name)}
		}
		now := s.set.Now(groups.System)
		next := *v
		next.record = record{From: v.Group, To: to, Number: v.Number, Since: now.UnixMilli()}
		next.renew(now)
		err := s.examine(ctx, &next)
		if errors.As(err, new(obstacle)) {
			return api.Conflict{Err: fmt.Errorf("vhost '%s' cannot move, because %w", v.Name, err)}
		} else if err != nil {
			return api.Unavailable{Err: err}
		}
		return s.save(ctx, v, func(r *record) { *r = next.record })
	})
}

// examine finds the vhost's current copy, from which a new move starts, and any reason why the
// vhost cannot move.
func (s *Service) examine(ctx context.Context, v *vhost) error {
	if err := s.catchUp(ctx, v.From); err != nil {
		return err
	}
	copies, err := ask(ctx, s, copiesQuery, v.From, v.ID)
	at := slices.IndexFunc(copies, func(x core.CopyInfo) bool { return x.Phase == entry.CopyServing })
	if at < 0 {
		return cmp.Or(err, fmt.Errorf("vhost '%s' does not serve in group %d at present: try again", v.Name, v.From))
	}
	v.Origin = copies[at].Copy
	return s.findObstacle(ctx, v)
}

// Cancel cancels a vhost's move, if it has one.
func (s *Service) Cancel(ctx context.Context, id string) error {
	return s.request(ctx, id, func(v *vhost) error {
		switch {
		case v.committed():
			return api.Conflict{Err: fmt.Errorf("it is too late to cancel: vhost '%s' belongs to its new groups", v.Name)}
		case v.advancing():
			return s.save(ctx, v, func(r *record) { r.Step = api.VhostMoveCancelling })
		}
		return nil
	})
}

// request runs a change with the current record of a vhost's move, and again if the record has
// changed meanwhile.
func (s *Service) request(ctx context.Context, id string, change func(*vhost) error) error {
	for {
		if err := s.set.ReadOnly(); err != nil {
			return err
		}
		v, err := s.load(ctx, id)
		if err != nil {
			return err
		}
		if v.ID == "" || v.Deleted {
			return api.NotFound{Err: errors.New("the vhost was deleted meanwhile")}
		}
		if err := change(&v); !errors.Is(err, errChanged) {
			return err
		}
	}
}

// Describe returns a vhost's last move without its progress, or nil if it has had none.
func Describe(registered core.RegisteredVhost) *api.VhostMove {
	if registered.Relocation.Record == "" {
		return nil
	}
	v := decode(registered)
	if v.Missing != nil {
		v.Step, v.Failure = api.VhostMoveFailed, failureMissing
	}
	return &api.VhostMove{Step: v.Step, From: v.From, To: v.To, Since: v.Since, Reason: cmp.Or(v.Waiting, v.Failure)}
}

// Status returns a vhost's last move with its progress, as far as the groups answer.
func (s *Service) Status(ctx context.Context, id string) *api.VhostMove {
	v := decode(s.read(id))
	status := Describe(v.RegisteredVhost)
	if v.advancing() && !v.committed() {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		origin, _ := s.find(ctx, v.From, v.origin())
		target, _ := s.find(ctx, v.To[0], v.target())
		status.Messages = origin.Messages
		status.Copied = uint64(target.StagedContents)
		status.CopiedBytes = target.StagedBytes
	}
	return status
}
