package standby

import (
	"context"
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/replication"
)

// replayingGroup is a group that has applied its log up to an index. The log makes the group a
// standby at entry 10, and promotes it at entry 20.
type replayingGroup struct {
	replication.Snapshot
	applied uint64
	closed  bool
}

func (g *replayingGroup) Index() uint64 { return g.applied }

func (g *replayingGroup) Close() error {
	g.closed = true
	return nil
}

func (g *replayingGroup) Export(context.Context) (*replication.Export, error) {
	return &replication.Export{Snapshot: g}, nil
}

func linkAt(index uint64) core.Link {
	switch {
	case index >= 20:
		return core.Link{Role: core.RolePromoted, Since: 20}
	case index >= 10:
		return core.Link{Role: core.RoleStandby}
	}
	return core.Link{}
}

func TestNoSnapshotFromBeforeThePromotionLeavesThePrimary(t *testing.T) {
	for name, c := range map[string]struct {
		applied, reached, known uint64 // before catching up, afterwards, and as the group's leader reports
		want                    error
	}{
		"a current replica":                 {25, 25, 25, nil},
		"a replica that catches up":         {5, 25, 25, nil},
		"a replica that is still a standby": {5, 15, 15, errBeforePromotion},
		"another node's late replica":       {5, 5, 25, errBeforePromotion},
	} {
		g := &replayingGroup{applied: c.applied}
		e := exporter{
			log:     g,
			catchUp: func(context.Context) { g.applied = c.reached },
			link:    func() core.Link { return linkAt(c.known) },
		}
		if _, err := e.Export(t.Context()); !errors.Is(err, c.want) || g.closed != (err != nil) {
			t.Errorf("%s: the error is %v, want %v; the snapshot was closed: %v", name, err, c.want, g.closed)
		}
	}
}
