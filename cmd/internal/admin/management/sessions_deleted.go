package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A local user's sessions are stored under its name, so a later user of that name would inherit
// them. They are closed on request, and not by a task that looks for unknown names: a restored
// vhost can have its sessions before the cluster has their users.

const (
	// closeInterval is the pause before a vhost's sessions are listed again.
	closeInterval = 100 * time.Millisecond
	// closesAtOnce is the number of sessions that one log entry closes.
	closesAtOnce = 128
)

var errStillConnected = errors.New("a node has not disconnected a client yet")

// CloseSessionsOf implements admin.Sessions.
func (c *Cluster) CloseSessionsOf(ctx context.Context, users []string) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	c.groups.Synchronize(ctx, c.groups.Data())
	vhosts := c.VhostNames()
	for {
		var cause error
		vhosts = slices.DeleteFunc(vhosts, func(vhost string) bool {
			err := c.For(ctx).closeSessionsIn(ctx, vhost, users)
			if err != nil {
				cause = fmt.Errorf("vhost '%s': %w", vhost, err)
			}
			return err == nil
		})
		if cause == nil {
			return nil
		}
		select {
		case <-time.After(closeInterval):
		case <-ctx.Done():
			const format = "the user is deleted but may still have sessions, so repeat the request before you reuse the name; %w"
			return api.Unavailable{Err: fmt.Errorf(format, cause)}
		}
	}
}

// closeSessionsIn returns nil once a vhost has no named session of the deleted users. It leaves an
// attached session to its node, which first cancels the client's will.
func (c *Cluster) closeSessionsIn(ctx context.Context, vhost string, users []string) (err error) {
	home, _ := c.accounts.Vhost(vhost)
	for _, f := range c.fragments(vhost) {
		var parked []core.SessionInfo
		for _, s := range f.sessions(newPace(), vhost) {
			if s.Key == "" || s.Owner != "" || !slices.Contains(users, s.User) {
				continue
			}
			switch _, recreated := c.accounts.Registry().User(s.User); {
			case recreated:
			case s.Attached:
				err = errStillConnected
			default:
				parked = append(parked, s)
			}
		}
		for portion := range slices.Chunk(parked, closesAtOnce) {
			if err := f.closeParked(ctx, f.groupOf(home.Group), portion); err != nil {
				return err
			}
		}
	}
	return cmp.Or(c.Err(), err)
}

// closeParked ends detached sessions of one group, with one log entry.
func (c *Cluster) closeParked(ctx context.Context, group uint64, sessions []core.SessionInfo) error {
	var commands []entry.Command
	for _, s := range sessions {
		commands = append(commands, &entry.SessionClose{Session: s.ID, Text: "user '" + s.User + "' was deleted"})
	}
	last := sessions[len(sessions)-1]
	return c.controlGroup(ctx, group, commands[0], func(c *Cluster) bool {
		x, there := c.session(api.Session{Vhost: last.Vhost, User: last.User, ID: last.Key})
		return !there || x.ID != last.ID
	}, commands[1:]...)
}
