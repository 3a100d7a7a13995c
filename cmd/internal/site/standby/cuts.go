package standby

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// A promoted cluster retains its log from the promotion on, so that the former primary can rejoin
// by a rewind instead of an initial snapshot.

// FormerName is the name under which log is retained for a former primary until it rejoins.
func FormerName(cluster string) string { return "former-source-" + cluster }

// keepForFormer starts the log retention for the former primary. It does not hold the feature level
// back: an older former primary has to be upgraded first.
func (s *Site) keepForFormer() {
	places := map[uint64]uint64{}
	for _, g := range s.groups.All() {
		if l := s.groups.Link(g); l.Since > 0 {
			places[g] = l.Since - 1
		}
	}
	s.groups.Node().Reserve(FormerName(s.groups.Link(groups.System).Source), s.o.Level, places)
}

// Returned implements source.Notes.
func (x linkNotes) Returned(former string) { x.s.groups.Node().UnholdEverywhere(FormerName(former)) }

// Cuts returns, for each group, the last entry that this cluster took from the former primary.
func (s *Site) Cuts(former string) ([]wire.Cut, error) {
	list := make([]wire.Cut, 0, len(s.groups.All()))
	for _, g := range s.groups.All() {
		l := s.groups.Link(g)
		switch {
		case (g == groups.System && l.Role == core.RolePrimary) || (l.Role == core.RolePromoted && l.Source != former):
			return nil, fmt.Errorf("%w: this cluster was not promoted in place of cluster %s", source.ErrConflict, former)
		case l.Revived():
			return nil, fmt.Errorf("%w: this cluster was forced to serve again, and has not replicated from cluster %s",
				source.ErrConflict, former)
		case addedLater(s.groups, g):
			return nil, fmt.Errorf("%w: group %d was added after the promotion", source.ErrConflict, g)
		case l.Role != core.RolePromoted:
			return nil, fmt.Errorf("group %d is not promoted yet", g)
		}
		index, term, hash, err := s.linkLog(g).BeforePromotion(context.Background())
		if errors.Is(err, raft.ErrCompacted) {
			return nil, fmt.Errorf("%w: the log of group %d since the promotion is no longer retained", source.ErrConflict, g)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, wire.Cut{
			Former: wire.Position{Group: g, Position: l.Position}, Fingerprint: l.Print,
			Here: wire.Position{Group: g, Position: entry.Position{Index: index, Term: term, Hash: hash}},
		})
	}
	return list, nil
}
