package standby

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// queryTimeout is how long a report waits for the groups on other nodes.
const queryTimeout = 500 * time.Millisecond

var attachedSessions = groups.NewQuery("link.attached-sessions", func(m *core.View, _ struct{}) (n int) {
	for _, v := range m.Vhosts() {
		n += v.Sessions - v.Detached
	}
	return n
})

var hasPublish = groups.NewQuery("link.has-publish", func(m *core.View, p api.LostPublish) string {
	has, known := m.HasPublish(
		&core.SessionInfo{ID: p.Session, Vhost: p.Vhost, User: p.User, Owner: p.Owner, Key: p.Key},
		&entry.Publish{DedupID: p.DedupID, Publisher: p.Publisher, Sequence: p.Sequence})
	switch {
	case has:
		return api.Yes
	case known:
		return api.No
	}
	return api.Unknown
})
