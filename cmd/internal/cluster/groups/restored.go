package groups

import (
	"context"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// heldParameter marks a restored cluster. Its zero byte hides it from the API and from exports.
const heldParameter = "\x00restored"

// Held reports whether the cluster was restored and has not gone live. It must then touch nothing outside itself. Its original
// may still run: the copy would take that cluster's messages from other brokers, send them old ones, and prune its backups.
func (s *Set) Held() bool {
	held := true // while the mark cannot be read
	s.View(System, func(m *core.View) { held = m.Parameter("", heldParameter) != "" })
	return held
}

// SetHeld sets or removes the mark that Held reads.
func (s *Set) SetHeld(ctx context.Context, held bool) error {
	cmd := &entry.Parameter{Name: heldParameter}
	if held {
		cmd.Value = "true"
	}
	return s.Commit(ctx, System, entry.Append(nil, cmd), func() bool { return s.Parameter(heldParameter) == cmd.Value })
}
