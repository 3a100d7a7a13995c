package node

import (
	"context"
	"net/url"
	"testing"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// The creation or deletion of a vhost that a crash has interrupted is finished after the next
// start.
func TestVhostsLeftHalfDoneAreFinishedAfterARestart(t *testing.T) {
	t.Parallel()
	id := uuid.NewString()
	registered := func(m *core.View) bool {
		_, is := m.RegisteredVhost("v")
		return is
	}
	put := func(n *Node) {
		carryOut(t, n, groups.System, &entry.VhostPut{ID: id, Name: "v", Groups: 2}, registered)
	}
	tombstone := func(n *Node) {
		carryOut(t, n, groups.System, &entry.VhostBury{ID: id}, func(m *core.View) bool { return !registered(m) })
	}
	create := func(n *Node, group uint64) {
		carryOut(t, n, group, &entry.VhostCreate{ID: id, Name: "v"}, func(m *core.View) bool {
			_, is := m.HeldVhost(id)
			return is
		})
	}
	for name, point := range map[string]struct {
		before func(n *Node)
		serves bool
	}{
		"registered, not made": {func(n *Node) { put(n) }, true},
		"made, not registered": {func(n *Node) { create(n, 1) }, true},
		"buried, not deleted": {func(n *Node) {
			put(n)
			create(n, 2)
			tombstone(n)
		}, false},
		"buried, made late": {func(n *Node) {
			put(n)
			tombstone(n)
			create(n, 2)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := settings(t, 1)
			n := start(t, c)
			ready(t, n)
			point.before(n)
			stop(t, n)
			n = start(t, c)
			ready(t, n)
			eventually(t, "the groups agree", func() bool {
				held := false
				for _, list := range vhosts.HeldByGroup(n.groups) {
					for _, h := range list {
						held = held || h.ID == id
					}
				}
				return n.management.HasVhost("v") == point.serves && held == point.serves
			})
			if point.serves {
				permitIn(t, n, "v")
				send(t, inVhost(t, n, "v"), "q", "x")
			}
		})
	}
}

// permitIn lets guest do everything in a vhost that others made.
func permitIn(t *testing.T, n *Node, vhost string) {
	t.Helper()
	status, text := request(t, n, "guest:guest", "PUT", "/api/permissions/"+url.PathEscape(vhost)+"/guest",
		`{"configure":".*","write":".*","read":".*"}`)
	if status/100 != 2 {
		t.Fatalf("permission: %d %s", status, text)
	}
}

// carryOut proposes a command directly to one group, without the steps that normally follow it, and
// waits until done reports that it is applied.
func carryOut(t *testing.T, n *Node, group uint64, cmd entry.Command, done func(*core.View) bool) {
	t.Helper()
	if err := local(n, group).Raft().Control(entry.Append(nil, cmd)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the command is carried out", func() (is bool) {
		n.groups.View(group, func(m *core.View) { is = done(m) })
		return is
	})
}

// A data directory from before vhosts were registered in the system group keeps its vhost.
func TestAVhostOfAnOlderDataDirectoryIsKept(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	dir, err := datadir.Open(nil, c.Data, tested)
	if err != nil {
		t.Fatal(err)
	}
	old := newNode(options(t, c), dir)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	succeed(t, old.take(ctx, append(old.offlineSteps(ctx), old.takePassword)))
	succeed(t, old.startRaft(""))
	id, user := uuid.NewString(), old.firstUser()
	eventually(t, "the older version's first start", func() bool {
		_ = old.groups.System().Raft().Control(entry.Append(entry.Append(nil, &entry.ClusterInit{ID: uuid.NewString()}), user))
		_ = local(old, 1).Raft().Control(entry.Append(nil, &entry.VhostCreate{ID: id, Name: "/"}))
		held, _ := heldFirst(old.groups)
		return hasUsers(old.groups) && held.ID == id
	})
	succeed(t, old.close(ctx))
	n := start(t, c)
	ready(t, n)
	if v := vhostOf(t, n, "/"); v.ID != id || v.Group != 1 {
		t.Errorf("the first vhost is %+v, was %s", v, id)
	}
	send(t, dial(t, n), "q", "x")
}
