package management

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session/auth"
)

// Sessions lists named sessions.
func (c *Cluster) Sessions(vhost string) []api.Session { return c.SessionsWithID(vhost, "") }

// SessionsWithID lists at least the named sessions with an id, or all if it is "".
func (c *Cluster) SessionsWithID(vhost, id string) []api.Session {
	c = c.of(core.Selection{Kind: core.OfNamed, Name: id})
	named := func(p *pace, vhost string) []core.SessionInfo {
		return slices.DeleteFunc(c.sessions(p, vhost), func(s core.SessionInfo) bool { return s.Key == "" })
	}
	return gather(c, vhost, named, func(s core.SessionInfo) api.Session {
		row := api.Session{
			ID:         s.Key,
			User:       s.User,
			Owner:      s.Owner,
			Vhost:      s.Vhost,
			State:      "attached",
			Connection: s.Connection,
			Epoch:      s.Epoch,
			InFlight:   s.InFlight,
			Channels:   s.Channels,
			Expiry:     s.Expiry,
			Node:       api.NodeName(s.Node),
			Exact:      s.NamedExact || strings.HasPrefix(s.Key, entry.ExactPrefix),
			Waiting:    limits.InFlight.ReasonIf(s.AtLimit),
		}
		if !s.Attached {
			row.State = "detached"
			row.Node = ""
			row.ExpiresAt = &s.ExpiresAt
		}
		return row
	})
}

func (c *Cluster) session(s api.Session) (core.SessionInfo, bool) {
	x := ask(c.ofSession(s.Vhost, s.ID), s.Vhost, sessionOf, sessionName{s.Vhost, s.User, s.Owner, s.ID})
	return x.Value, x.OK
}

// CloseSession ends a session, attached or not.
func (c *Cluster) CloseSession(ctx context.Context, by string, s api.Session) error {
	if _, ok := c.o.Node.VhostHome(s.Vhost); !ok {
		return noVhost(s.Vhost)
	}
	found, ok := c.session(s)
	if !ok {
		return api.NotFound{Err: fmt.Errorf("session '%s' of user '%s' not found", s.ID, s.User)}
	}
	cmd := &entry.SessionClose{Session: found.ID, Text: "session closed by user '" + by + "'"}
	what := audit.Event{Event: "session_closed", By: by, Vhost: s.Vhost, User: s.User, Text: s.ID}
	what.UserPrincipal = auth.Principal(s.User, s.Owner)
	return c.ofSession(s.Vhost, s.ID).recorded(ctx, what, cmd, func(c *Cluster) bool {
		x, there := c.session(s)
		return !there || x.ID != found.ID
	})
}
