package occupancy

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/ticket"
)

var stubOf = groups.NewQuery("session-stub", func(m *core.View, t ticket.Ticket) string {
	x := entry.AttachLeased{Name: t.Name}
	x.Attach = entry.Attach{Vhost: t.Vhost, User: t.User, Key: entry.ExactPrefix + t.Session}
	x.Owner = t.Owner
	return m.Stub(&x)
})

// Stub returns the stub of the exact session that a ticket names, or "" if there is no such session.
func (s *Service) Stub(t ticket.Ticket) (string, error) {
	home, ok := s.vhostHome(t.Vhost)
	if !ok {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), rollTimeout)
	defer cancel()
	t.Secret = "" // the other node has no use for it
	return stubOf.Ask(ctx, s.groups, home.Group, t)
}
