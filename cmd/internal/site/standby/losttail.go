package standby

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session"
)

// HasPublish implements admin.Link.
func (s *Site) HasPublish(p api.LostPublish) string {
	home, ok := s.o.Node.VhostHome(p.Vhost)
	if !ok {
		return api.Unknown
	}
	if home.Fragments != "" {
		if p.Key == "" { // the id of an anonymous session does not say which fragment had it
			return api.Unknown
		}
		home.Group = session.FragmentOfSession(home.Fragments, p.Key)
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	answer, err := hasPublish.Ask(ctx, s.groups, home.Group, p)
	if err != nil {
		return api.Unknown
	}
	return answer
}
