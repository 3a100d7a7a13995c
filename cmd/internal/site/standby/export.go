package standby

import (
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/replication"
)

// exportCatchUpTimeout is how long a snapshot waits for a replica to catch up. A group without a
// quorum is exported as it is.
const exportCatchUpTimeout = 2 * time.Second

var errBeforePromotion = errors.New("the replica has not applied this cluster's promotion yet")

// exporter takes a group's snapshot for a standby or backup. It refuses a state from before the
// cluster's promotion, because no reader can continue from there. Each group of a restarted node
// passes through such states at its own pace.
type exporter struct {
	log     source.Exporter
	catchUp func(context.Context)
	link    func() core.Link
}

// Export implements source.Exporter.
func (e exporter) Export(ctx context.Context) (*replication.Export, error) {
	e.catchUp(ctx)
	export, err := e.log.Export(ctx)
	if err != nil {
		return nil, err
	}
	if state := e.link(); state.Role == core.RoleStandby || export.Index() < state.Since {
		return nil, errors.Join(errBeforePromotion, export.Close())
	}
	return export, nil
}

func (s *Site) exporters() map[uint64]source.Exporter {
	all := map[uint64]source.Exporter{}
	for _, id := range s.groups.All() {
		all[id] = exporter{
			log: s.linkLog(id),
			catchUp: func(ctx context.Context) {
				s.catchUpAfterStart(ctx, id)
				if id == groups.System {
					s.awaitRoster(ctx)
				}
			},
			link: func() core.Link { return s.groups.Link(id) },
		}
	}
	return all
}

// catchUpAfterStart waits until a group has replayed its log, unless this node already serves it.
func (s *Site) catchUpAfterStart(ctx context.Context, group uint64) {
	if s.groups.Registered(group) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exportCatchUpTimeout)
	defer cancel()
	_, _ = s.groups.CatchUp(ctx, group) // fails without a quorum
}
