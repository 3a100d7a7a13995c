package discovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"
)

// admitTimeout is shorter than joinTimeout, so that the joiner learns the reason for a failure.
const admitTimeout = 15 * time.Second

var (
	errStarting = errors.New("it is starting")
	// A node that has joined cannot know whether the founder had messages, so it never gives way.
	errNoFounder = errors.New("it is starting, or waits for the node that it has joined. " +
		`If that node has lost its data, see "Clusters" in docs/rabbitmq.md`)
)

// admit handles a request to join. It offers an id, or adds the node with the id that it was offered.
// member is nil while the node is starting.
func (s *Service) admit(ctx context.Context, member Member, q question, a *answer) error {
	if host, _, err := net.SplitHostPort(q.Address); err != nil || host == "" {
		return fmt.Errorf("%.100q is not HOST:PORT", q.Address)
	}
	switch {
	case s.exposed:
		return errors.New("its peer secret is optional: set peer-secret-optional to false on the members, and restart them")
	case member == nil:
		return errStarting
	case a.Cluster == "":
		return errNoFounder
	case q.Address == s.plan.Address:
		return fmt.Errorf("both nodes have the address %s: give each its own host name", q.Address)
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	select {
	case s.admitting <- struct{}{}:
		defer func() { <-s.admitting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := member.CatchUp(ctx); err != nil {
		return err
	}
	if member.Claim() == Provisional {
		v := s.survey(ctx)
		if err := v.mayGrow(&s.plan, q.Address); err != nil {
			return err
		}
	}
	m := member.Membership()
	holder, taken := m.Members[q.ID]
	if q.ID == 0 || q.Cluster != m.Cluster || (taken && holder != q.Address) || slices.Contains(m.Removed, q.ID) {
		a.Offer = slices.Max(slices.Concat(slices.Collect(maps.Keys(m.Members)), m.Removed, []uint64{m.Self})) + 1
		return nil
	}
	err := member.Add(ctx, q.ID, q.Address)
	a.Added = err == nil
	return err
}
