package timeline

import (
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Matches reports whether a record meets a search's conditions on the content. Actions on single
// messages use it, so that a condition selects the same messages there as in the history.
func Matches(s *api.MessageSearch, r *message.Record) bool { return matches(s, r, commandMatch{}) }

// handleOf returns the handle by which an operator can act on a message in its present state, or "".
func (p *pass) handleOf(x *core.Incident) string {
	if !p.ending || x.Kind < core.IncidentWaiting {
		return ""
	}
	record, _ := p.read(x.Loc, x.Size) // without its record, a message has no handle
	return p.m.HandleOf(p.Vhost, x, record)
}
