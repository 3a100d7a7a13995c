package node

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
)

// skipFile, in the data directory, lists the ids of commands that are not to be applied.
const skipFile = "skip-commands"

// skipper returns the function that selects the commands that the operator has listed in skipFile
// as not to be applied, or nil if there are none.
func (o *Options) skipper(dir *datadir.Dir) (func(core.CommandID, []byte) bool, error) {
	ids, err := readSkips(dir)
	if err != nil || (len(ids) == 0 && o.BeforeCommand == nil) {
		return nil, err
	}
	return func(id core.CommandID, rest []byte) bool {
		if slices.Contains(ids, id) {
			o.Logger.Warn("a command is skipped", "command_id", id.String(), "file", skipFile)
			return true
		}
		if o.BeforeCommand != nil {
			o.BeforeCommand(rest)
		}
		return false
	}, nil
}

func readSkips(dir *datadir.Dir) (ids []core.CommandID, err error) {
	path := dir.Path(skipFile)
	text, err := dir.ReadFile(skipFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		var id core.CommandID
		_, _ = fmt.Sscanf(line, "%d-%d-%d-%d-%d-%d", &id.Group, &id.Stamp, &id.Node, &id.Seq, &id.Offset, &id.Kind)
		if id.String() != line {
			return nil, fmt.Errorf("%s, line %d: %q is not a command id: copy the six numbers from the problem group-stopped",
				path, i+1, line)
		}
		ids = append(ids, id)
	}
	return ids, err
}

// unhealthy returns an error if this node's replica of one of the groups has stopped or is stalled.
// Anyone may read it at /health/ready, so it names neither vhost nor user.
func (n *Node) unhealthy(ids []uint64) error {
	for _, id := range ids {
		r, local := n.groups.Local(id)
		if !local {
			continue
		}
		g := r.Raft()
		if g.Status().Error != "" {
			return fmt.Errorf("group %d has stopped", id)
		}
		if entry, stalled := g.Stalled(); stalled {
			return n.stalled(id, entry)
		}
	}
	return nil
}

// lateGroupWait is how long a starting node keeps all clients waiting for its slowest data group.
const lateGroupWait = 5 * time.Second

// servesInPart reports whether a starting node should let clients in without waiting for all of its
// data groups. since is when the system group was first seen registered; servesInPart sets it.
func (n *Node) servesInPart(since *time.Time) bool {
	if !n.groups.Registered(groups.System) || n.groups.IsStandby() || !n.formed.Load() {
		return false
	}
	if since.IsZero() {
		*since = time.Now()
	}
	prepared := n.loader.pending.Load() == nil
	return n.unhealthy(n.groups.All()) != nil || (prepared && time.Since(*since) > lateGroupWait)
}

// excluded returns the cause and the remedy if this node's data directory keeps it out of its
// cluster.
func (n *Node) excluded() error {
	for _, f := range n.groups.Node().Faults() {
		if f.Node == n.plan.Node {
			return f
		}
	}
	return nil
}
