package levels

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// postponedParameter is the internal parameter of the system group that has a postponement, as a feature
// level and a time. Unlike core.Rise, it outlasts a node's downgrade and a failover.
const postponedParameter = "\x00upgrade/postponed"

// postponed returns the time before which the feature level does not rise by itself, in Unix ms, or 0.
func postponed(m *core.View) (until int64) {
	var level uint64
	if _, err := fmt.Sscan(m.Parameter("", postponedParameter), &level, &until); err != nil || level <= m.Level() {
		return 0
	}
	return until
}

func (s *Service) postponed() (until int64) {
	s.groups.View(groups.System, func(m *core.View) { until = postponed(m) })
	return until
}

// Postpone keeps the present upgrade from becoming final by itself for a time. It replaces an earlier
// postponement, and never shortens the usual time for a downgrade.
func (s *Service) Postpone(ctx context.Context, length time.Duration) error {
	if err := s.groups.ReadOnly(); err != nil {
		return err
	}
	u := s.Upgrade(nil)
	until := s.groups.Now(groups.System).Add(length).UnixMilli()
	if u.Level >= u.Next || (u.At != nil && *u.At == 0) {
		return api.Conflict{Err: errors.New("no upgrade is in progress, or it is final already")}
	}
	cmd := &entry.Parameter{Name: postponedParameter, Value: fmt.Sprint(u.Next, " ", until)}
	stored := func() bool { return s.postponed() == until }
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	if err := s.groups.Commit(ctx, groups.System, entry.Append(nil, cmd), stored); err != nil {
		return api.Unavailable{Err: fmt.Errorf("the upgrade may not be postponed: check understudy upgrade status: %w", err)}
	}
	return nil
}
