package standby

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// HasPublish implements admin.Link.
func (s *Site) HasPublish(p api.LostPublish) string {
	home, ok := s.o.VhostHome(p.Vhost)
	if !ok {
		return api.Unknown
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	answer, err := hasPublish.Ask(ctx, s.groups, home.Group, p)
	if err != nil {
		return api.Unknown
	}
	return answer
}
