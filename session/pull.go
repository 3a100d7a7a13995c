package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// pullFor fetches messages from the other fragments if cmd is a get, a consume or a drain, which is
// served at once from the session's own.
func (s *Session) pullFor(cmd entry.Command) {
	credit, isCredit := cmd.(*entry.Credit)
	if s.pinned || cmd.Kind() != entry.KindGet && cmd.Kind() != entry.KindConsume && !(isCredit && credit.Drain) {
		return
	}
	if s.err = s.Flush(); s.err == nil { // earlier commands must not wait for the pull
		s.pull(cmd, core.Fragment{VhostKey: core.VhostKey{Name: s.vhost, ID: s.home.ID}, Fragments: s.home.Fragments}, s.home.Group)
	}
}
