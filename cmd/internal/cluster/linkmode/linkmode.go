package linkmode

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	spreadTimeout = 5 * time.Second
	spreadPause   = 50 * time.Millisecond
)

var storedMode = groups.NewQuery("link.mode", func(m *core.View, _ struct{}) []byte { return []byte(m.ReplicationMode()) })

// Parse returns the field table for a value of api.ModeParameter, or why the value is invalid.
func Parse(value []byte) (string, error) {
	var keys map[string]json.RawMessage
	if json.Unmarshal(value, &keys) != nil {
		return "", fmt.Errorf(`the parameter '%s' must be an object such as {"link-confirm":"sync"}`, api.ModeParameter)
	}
	if _, err := Sites(value); err != nil {
		return "", err
	}
	delete(keys, api.ModeSites) // the data groups do not need it
	if len(keys) == 0 && bytes.Contains(value, []byte(api.ModeSites)) {
		return "", nil
	}
	table, err := jsontable.Encode(keys)
	if err == nil {
		err = core.CheckReplicationMode(table)
	}
	if err != nil {
		return "", err
	}
	return string(jsontable.Sorted(table)), nil
}

// Default is the part of the list of sites that decides the mode of a cluster whose operator has chosen none.
type Default struct {
	// SynchronousIn is the deployment that has core.DefaultMode. It is empty without another site, and in a pair that
	// an older release has made asynchronous. A restored cluster is another deployment.
	SynchronousIn string `json:"synchronous_in,omitempty"`
}

// wanted returns the command that gives a group the cluster's mode, or nil if this node has no such state.
func wanted(set *groups.Set) (cmd *entry.ReplicationMode) {
	set.View(groups.System, func(m *core.View) {
		cmd = &entry.ReplicationMode{AsOf: m.Stamp()}
		if value := m.Parameter("", api.ModeParameter); value != "" {
			cmd.Definition, _ = Parse([]byte(value)) // an older release has stored any value under this name
		}
		var sites Default
		_, list, _ := strings.Cut(m.Parameter("", core.ParameterSites), " ")
		_ = json.Unmarshal([]byte(list), &sites) // the parameter may be missing
		if cmd.Definition == "" && sites.SynchronousIn != "" && sites.SynchronousIn == m.Deployment() {
			cmd.Definition = core.DefaultMode
		}
	})
	return cmd
}

// propose sends the cluster's mode to those of the groups that do not have it, and returns them.
func propose(ctx context.Context, set *groups.Set, ids []uint64) (missing []uint64) {
	cmd := wanted(set)
	if cmd == nil || set.ReadOnly() != nil {
		return nil
	}
	for _, id := range set.Data() {
		if l := set.Link(id); cmd.Standby == "" && l.Confirms != entry.GateOff {
			cmd.Standby = l.ConfirmsFor
		}
	}
	stored, failed := storedMode.AskEach(ctx, set, ids, struct{}{})
	for _, id := range ids {
		if failed[id] == nil && string(stored[id]) == cmd.Definition {
			continue
		}
		missing = append(missing, id)
		if failed[id] == nil {
			_ = set.Propose(id, entry.Append(nil, cmd)) // the caller tries again
		}
	}
	return missing
}

// Spread returns once the given groups have the cluster's mode.
func Spread(ctx context.Context, set *groups.Set, ids []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	for {
		ids = propose(ctx, set, ids)
		if len(ids) == 0 {
			return nil
		}
		if !task.Sleep(ctx, spreadPause) {
			return fmt.Errorf("the replication mode has not reached group %d yet: see understudy problems, and try again", ids[0])
		}
	}
}

// Enter returns once a group may take clients. Without the cluster's mode, a new group would confirm their messages alone.
func Enter(ctx context.Context, set *groups.Set, id uint64) error {
	if cmd := wanted(set); cmd == nil || cmd.Definition == "" {
		return nil
	}
	return Spread(ctx, set, []uint64{id})
}

// Task gives the cluster's mode to the groups that this node leads.
func Task(set *groups.Set) task.Task {
	return task.Task{Name: "replication mode", Interval: time.Second, On: set.Changes(), Step: func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
		defer cancel()
		led := slices.DeleteFunc(slices.Clone(set.Data()), func(id uint64) bool { return !set.Leads(id) })
		return task.AgainIf(len(propose(ctx, set, led)) > 0)
	}}
}
