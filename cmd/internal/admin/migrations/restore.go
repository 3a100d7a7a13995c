package migrations

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// restoreParameter is a hidden global parameter that identifies the last restore. A migration is paused
// unless its definition has the same value.
const restoreParameter = "\x00migration/restore"

func lastRestore(set *groups.Set) (id string, err error) {
	if !set.View(groups.System, func(m *core.Machine) { id = m.Parameter("", restoreParameter) }) {
		return "", errors.New("this node cannot read the system group")
	}
	return id, nil
}

// Pause pauses the migrations of a restored cluster. It may be a copy of a cluster that is still running,
// and would take RabbitMQ's messages, or give it old ones again.
func Pause(ctx context.Context, set *groups.Set) error {
	found := false
	for _, group := range set.Data() {
		set.View(group, func(m *core.Machine) {
			for _, p := range m.AllVhostParameters() {
				found = found || p.Component == bridge.ComponentMigration
			}
		})
	}
	if !found {
		return nil
	}
	cmd := &entry.Parameter{Name: restoreParameter, Value: rand.Text()}
	return set.Commit(ctx, groups.System, entry.Append(nil, cmd), func() bool {
		id, _ := lastRestore(set)
		return id == cmd.Value
	})
}
