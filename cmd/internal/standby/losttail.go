package standby

import (
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// HasPublish implements admin.Link.
func (s *Site) HasPublish(p api.LostPublish) string {
	home, ok := s.o.VhostHome(p.Vhost)
	if !ok {
		return api.Unknown
	}
	var has, known bool
	s.groups.View(home.Group, func(m *core.Machine) {
		has, known = m.HasPublish(
			&core.SessionInfo{ID: p.Session, Vhost: p.Vhost, User: p.User, Owner: p.Owner, Key: p.Key},
			&entry.Publish{DedupID: p.DedupID, Publisher: p.Publisher, Sequence: p.Sequence})
	})
	switch {
	case has:
		return api.Yes
	case known:
		return api.No
	}
	return api.Unknown
}
