package groups

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
)

// Running returns this node and the nodes that the system group considers up. On a standby that
// group describes the primary's nodes, so Running returns all members.
func (s *Set) Running() []uint64 {
	if status := s.Status(System); status.Standby {
		return slices.Concat(status.Voters, status.Learners)
	}
	ids := []uint64{s.Self()}
	s.View(System, func(m *core.View) {
		for _, x := range m.Nodes() {
			if x.Up && x.Node != s.Self() {
				ids = append(ids, x.Node)
			}
		}
	})
	return ids
}

// CallRunning calls every running node, including this one, and returns the responses by node. It
// logs the nodes that do not respond.
func CallRunning[Q, R any](ctx context.Context, s *Set, m peer.Method[Q, R], q Q) map[uint64]R {
	responses, failed := m.CallAll(ctx, s.peers, s.Running(), q)
	for id, err := range failed {
		level := slog.LevelWarn
		if errors.Is(err, peer.ErrUnknownMethod) { // every call fails until that node is upgraded
			level = slog.LevelDebug
		}
		s.log.Log(ctx, level, "a node is missing from a listing", "node", id, "want", m.Name, "error", err)
	}
	return responses
}
