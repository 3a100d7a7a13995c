package lookups

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

var (
	traitsQuery          = groups.NewQuery("vhost-traits", (*core.View).Traits)
	reportConsumersQuery = groups.NewQuery("report-listeners", (*core.View).Listeners)
)

// Traits asks a group which rarely used features, such as the firehose, a vhost has.
func (s *Service) Traits(ctx context.Context, group uint64, vhost string) (core.VhostTraits, error) {
	return traitsQuery.Ask(ctx, s.groups, group, vhost)
}

// ReportConsumers asks a group which of this node's clients consume the broker's reports.
func (s *Service) ReportConsumers(ctx context.Context, group uint64) ([]core.Listener, error) {
	return reportConsumersQuery.Ask(ctx, s.groups, group, s.groups.Self())
}
