package rejoin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
)

// settleRivalry handles a request to rejoin between a revived cluster and the one that it has given
// up as lost. Only the revived cluster may ask, which it does only for an operator, and its request
// fences the other. The error is the reason why this node does not rejoin.
func (s *Service) settleRivalry(ctx context.Context, o *offer) error {
	own := s.groups.Link(groups.System)
	asked := o.Revived && o.Former == s.o.Dir.Identity().ClusterID
	switch {
	case s.superseded() && s.groups.Fenced():
		return nil
	case asked && s.groups.IsStandby():
		return errors.New("is a standby that cannot replicate from a cluster that was forced to serve again. " + s.pairAnew())
	case asked && o.Pair != "" && strings.HasPrefix(s.o.Pair(), o.Pair+"/"): // the sender has not read the witness yet
		return errors.New("has claimed the active role since this cluster was forced to serve again. See `understudy problems`")
	case asked && o.Generation.Over(own.Generation):
		return s.yield(ctx, o)
	case own.Revived() && (o.Primary == own.Source || asked):
		return errors.New("was forced to serve again, and has given up this cluster as lost. " +
			"To keep the former primary's data, run at the other site: understudy standby rejoin")
	}
	return nil
}

// yield fences this cluster for the revived one. A node without a leader cannot, and may be late.
func (s *Service) yield(ctx context.Context, o *offer) error {
	if s.leaderless() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2) // the caller is waiting
	defer cancel()
	if err := s.o.Yield(ctx, o.Generation); err != nil {
		return fmt.Errorf("cannot be made to refuse clients: %w. Start the nodes that are down", err)
	}
	return nil
}

// contested reports whether a node of the former primary refuses because of a rivalry. No other node
// may leave then: it may just have missed its cluster's revival.
func contested(answers []answer) bool {
	return slices.ContainsFunc(answers, func(a answer) bool { return a.Rival })
}
