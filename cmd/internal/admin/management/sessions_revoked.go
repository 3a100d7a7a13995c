package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
)

// The named session of a local user who has lost access keeps its own queues until it expires. It must
// not keep its will, or withhold the messages of other queues. No safety depends on how soon that is
// done, because each connection's permissions are checked anew.

const (
	revokeInterval = 2 * time.Second
	// detachGrace is the time that a node has to disconnect a deleted user. Only that node knows which no-ack
	// deliveries it has written, so an earlier revocation would repeat or lose some.
	detachGrace = 4 * time.Second
	// revokedAtOnce is the number of sessions that one log entry revokes.
	revokedAtOnce = 128
)

var errRevokeLater = errors.New("a session cannot be revoked yet")

// revokeTask revokes sessions after each change of the users and permissions, until that has succeeded.
func (c *Cluster) revokeTask() task.Task {
	var done, seen uint64
	var since time.Time // when the version became seen
	step := func(ctx context.Context) error {
		version := c.accounts.Registry().Version()
		if version == done || !c.groups.Leads(groups.System) || c.groups.ReadOnly() != nil {
			return nil
		}
		if version != seen {
			seen = version
			since = time.Now()
		}
		if c.revokeAll(ctx, "", c.VhostNames(), time.Since(since) >= detachGrace) != nil {
			return task.Again
		}
		done = version
		return nil
	}
	return task.Task{Name: "sessions without access", Interval: revokeInterval, On: c.groups.Changes(), Step: step}
}

// RevokeSessions implements admin.Sessions.
func (c *Cluster) RevokeSessions(ctx context.Context, user string, vhosts []string) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	_ = c.revokeAll(ctx, user, vhosts, false) // revokeTask repeats it
}

// revokeAll revokes the sessions of a user, or of all users if that is "".
func (c *Cluster) revokeAll(ctx context.Context, user string, vhosts []string, overdue bool) (err error) {
	among := core.Selection{Kind: core.OfNamed}
	if user != "" {
		among = core.Selection{Kind: core.OfUser, Name: user}
	}
	c.groups.Synchronize(ctx, c.groups.Data())
	for _, vhost := range vhosts {
		home, _ := c.accounts.Vhost(vhost)
		scoped := c.For(ctx)
		for _, f := range scoped.fragments(vhost) {
			err = cmp.Or(f.revokeIn(ctx, among, vhost, f.groupOf(home.Group), overdue), scoped.Err(), err)
		}
	}
	return err
}

// revokeIn revokes a vhost's sessions in one group. overdue is set after detachGrace.
func (c *Cluster) revokeIn(ctx context.Context, among core.Selection, vhost string, group uint64, overdue bool) (later error) {
	keeps := func(s core.SessionInfo) bool {
		return s.Key == "" || s.User == "" || s.Owner != "" || s.Connection == entry.RevokedConnection || c.accounts.MayEnter(s.User, vhost)
	}
	list := slices.DeleteFunc(c.of(among).sessions(newPace(), vhost), keeps)
	if len(list) == 0 {
		return nil
	}
	// A session may be that of a user whom this node does not know yet.
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	if _, err := c.groups.CatchUp(ctx, groups.System); err != nil {
		return err
	}
	c.accounts.Refresh()
	list = slices.DeleteFunc(list, func(s core.SessionInfo) bool {
		_, exists := c.accounts.Registry().User(s.User)
		// The node of a connected user tells the client which permission it lacks.
		waits := (s.Attached && (exists || !overdue)) || !(standsForConnection(s) || feature.SessionHandOver.In(c.groups.Level(group)))
		if waits {
			later = errRevokeLater
		}
		return waits || keeps(s)
	})
	for portion := range slices.Chunk(list, revokedAtOnce) {
		if err := c.revoke(ctx, group, portion); err != nil {
			return err
		}
	}
	return later
}

// standsForConnection reports whether a session only keeps a sidecar's connection, and so ends like a connection.
func standsForConnection(s core.SessionInfo) bool { return strings.HasPrefix(s.Key, entry.ExactPrefix) }

// revoke revokes sessions of one group, with one log entry.
func (c *Cluster) revoke(ctx context.Context, group uint64, sessions []core.SessionInfo) error {
	var commands []entry.Command
	for _, s := range sessions {
		text := fmt.Sprintf("user '%s' was deleted", s.User)
		if !feature.SessionHandOver.In(c.groups.Level(group)) { // s stands for a connection
			commands = append(commands, &entry.SessionClose{Session: s.ID, Text: text})
		} else {
			commands = append(commands, &entry.SessionHandOver{Session: s.ID, Epoch: s.Epoch, Text: text})
		}
	}
	last := sessions[len(sessions)-1]
	return c.controlGroup(ctx, group, commands[0], func(c *Cluster) bool {
		x, there := c.session(api.Session{Vhost: last.Vhost, User: last.User, ID: last.Key})
		return !there || x.ID != last.ID || x.Epoch != last.Epoch || x.Connection == entry.RevokedConnection
	}, commands[1:]...)
}
