package standby

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
)

func TestAReplayStopsBeforeTheDiscardOfTheOnlyCopy(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		c.Apply(groups.System, &entry.VhostPut{ID: "v", Name: "v", Groups: 1})
		c.Apply(groups.System, &entry.VhostBury{ID: "v"})
		discard := entry.Append(nil, &entry.CopyStep{CopyKey: entry.CopyKey{ID: "v"}, Move: 9, Phase: entry.CopyDiscarded})
		entries := []entry.Replay{{}, {Position: entry.Position{Index: 7}, Inner: coretest.Entry(1, entry.Batch{Commands: discard})}, {}}
		r := &replica{set: c.Nodes[0].Set, group: 9} // no entry can be forwarded to this group
		groupstest.Must(t, r.Replay(nil))
		if err := r.Replay(entries); err == nil || errors.As(err, new(*link.Postponed)) {
			t.Errorf("the entry before the discard was not forwarded: %v", err)
		}
		postponed, ok := errors.AsType[*link.Postponed](r.Replay(entries[1:]))
		if !ok || postponed.Index != 7 || postponed.Ready(t.Context()) {
			t.Fatalf("the discard is postponed as %+v", postponed)
		}
		c.MakeStandby(groups.System)
		if all, _ := r.replayable(entries); !postponed.Ready(t.Context()) || len(all) != len(entries) {
			t.Error("a standby that knows the vhost to be deleted still waits")
		}
	})
}
