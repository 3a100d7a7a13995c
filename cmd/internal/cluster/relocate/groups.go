package relocate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file reads and changes the groups, of which this node may have no replica.

// requestTimeout bounds each request to a group, and covers an election.
const requestTimeout = 5 * time.Second

type contentsRequest struct {
	Copy     entry.CopyKey
	Contents []message.Part
}

var (
	copiesQuery   = groups.NewQuery("relocate-copies", (*core.View).Copies)
	excerptQuery  = groups.NewQuery("relocate-excerpt", (*core.View).Excerpt)
	unstagedQuery = groups.NewQuery("relocate-unstaged", func(m *core.View, x contentsRequest) []message.Part {
		return m.Unstaged(x.Copy, x.Contents)
	})
)

func ask[A, R any](ctx context.Context, s *Service, q *groups.Query[A, R], group uint64, args A) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return q.Ask(ctx, s.set, group, args)
}

func unresponsive(group uint64) error {
	return api.Unavailable{Err: fmt.Errorf("group %d does not respond: check that it has a quorum", group)}
}

// catchUp makes later queries of a group show everything that was committed before the call.
func (s *Service) catchUp(ctx context.Context, group uint64) error {
	_, err := s.committed(ctx, group)
	return err
}

// committed makes later queries of a group show everything that was committed before the call, and
// returns the group's commit index.
func (s *Service) committed(ctx context.Context, group uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	index, err := s.set.CatchUp(ctx, group)
	if err != nil {
		return 0, unresponsive(group)
	}
	return index, nil
}

// commit proposes commands until their effect shows.
func (s *Service) commit(ctx context.Context, group uint64, commands []byte, shows func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if s.set.Commit(ctx, group, commands, func() bool { return shows(ctx) }) != nil {
		return unresponsive(group)
	}
	return nil
}

// find returns the state of a vhost's copy in a group. One that the group does not have counts as
// discarded.
func (s *Service) find(ctx context.Context, group uint64, k entry.CopyKey) (core.CopyInfo, error) {
	list, err := ask(ctx, s, copiesQuery, group, k.ID)
	if at := slices.IndexFunc(list, func(x core.CopyInfo) bool { return x.CopyKey == k }); at >= 0 {
		return list[at], nil
	}
	return core.CopyInfo{Phase: entry.CopyDiscarded}, err
}

// change proposes a command until a vhost's copy in a group meets a condition, unless it does so
// already.
func (s *Service) change(ctx context.Context, group uint64, k entry.CopyKey, cmd entry.Command, meets func(core.CopyInfo) bool) error {
	shows := func(ctx context.Context) bool {
		x, err := s.find(ctx, group, k)
		return err == nil && meets(x)
	}
	if shows(ctx) {
		return nil
	}
	return s.commit(ctx, group, entry.Append(nil, cmd), shows)
}

// inEach runs f for several groups at once, and returns the first error.
func (s *Service) inEach(ids []uint64, f func(group uint64) error) error {
	errs := slices.Repeat([]error{errors.New("internal error")}, len(ids)) // a call that panics leaves this error
	task.Each(s.log, panics.Task, ids, func(i int, id uint64) { errs[i] = f(id) })
	return cmp.Or(errs...)
}
