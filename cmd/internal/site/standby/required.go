package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/task"
)

// The required standby can be promoted without force, because it relies on the primary's confirming nothing without it.
// This file keeps the primary from ending that behind its back.

const (
	// noticeTimeout is how long the required standby may take to replay the notice of a change of mode.
	noticeTimeout = 3 * time.Second
	// changeTime is longer than a change of mode takes. The notice ends after it, in case its node has stopped.
	changeTime = time.Minute
)

// required returns the cluster of this primary's required standby, or "".
func (s *Site) required() string {
	if sites := s.roster.Await(); sites.Primary == s.o.Node.ClusterID() {
		return sites.Required
	}
	return ""
}

// selects reports whether a name of Forget selects a cluster.
func selects(name, cluster string) bool {
	return slices.Contains([]string{EveryStandby, ReaderName(cluster), FormerName(cluster)}, name)
}

// MayForget returns an api.Conflict if a name of Forget selects the required standby.
func (s *Site) MayForget(name string) error {
	if required := s.required(); required == "" || !selects(name, required) {
		return nil
	}
	return api.Conflict{Err: errors.New("the standby would not learn that confirms no longer wait for it, and could still be promoted. " +
		"Make sure that it never runs again, and add --force. Otherwise both sites may confirm messages")}
}

// ChangeMode runs a change that may weaken a replication mode, once the required standby knows that it is coming. That
// standby then needs force until it has replayed the change.
func (s *Site) ChangeMode(ctx context.Context, change func() error) error {
	if len(s.roster.Await().Sites) < 2 || s.groups.ReadOnly() != nil {
		return change()
	}
	until := s.groups.Now(groups.System).Add(changeTime).UnixMilli()
	if err := s.roster.Change(ctx, func(l *roster.List) { l.ChangesUntil = max(l.ChangesUntil, until) }); err != nil {
		return api.Unavailable{Err: err}
	}
	var err error
	if required := s.required(); required != "" { // read after the notice, because a standby can become required at any time
		err = s.awaitReplay(ctx, ReaderName(required))
	}
	if err == nil {
		err = change()
	}
	if errors.As(err, new(api.Unavailable)) { // the change may still happen
		return err
	}
	_ = s.roster.Change(ctx, func(l *roster.List) { // otherwise the notice ends by itself
		if l.ChangesUntil == until {
			l.ChangesUntil = 0
		}
	})
	return err
}

// awaitReplay returns once a standby has the system group's present entries, or else an api.Conflict.
func (s *Site) awaitReplay(ctx context.Context, reader string) error {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	// The group's status can be older than its state, and would let a standby pass that lacks only the notice.
	index, err := s.groups.CatchUp(ctx, groups.System)
	if err != nil {
		return api.Unavailable{Err: err}
	}
	for s.gate.Position(reader, groups.System) < index {
		if !task.Sleep(ctx, parkInterval) {
			return api.Conflict{Err: fmt.Errorf("the standby would not learn of the new replication mode, and could still be promoted. "+
				"Bring it back. Or make sure that it is not promoted, and first run: understudy standby forget --force %s",
				safetext.ShellWord(reader))}
		}
	}
	return nil
}
