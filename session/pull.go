package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// pullFor moves messages from the vhost's other fragments into the session's own before a get, a
// consume or a drain, because those commands see only that fragment.
func (s *Session) pullFor(cmd entry.Command) {
	credit, isCredit := cmd.(*entry.Credit)
	if s.pinned || (cmd.Kind() != entry.KindGet && cmd.Kind() != entry.KindConsume && !(isCredit && credit.Drain)) {
		return
	}
	if s.err = s.Flush(); s.err == nil { // earlier commands must not wait for the pull
		s.pull(cmd, core.Fragment{VhostKey: core.VhostKey{Name: s.vhost, ID: s.home.ID}, Fragments: s.home.Fragments}, s.home.Group)
	}
}
