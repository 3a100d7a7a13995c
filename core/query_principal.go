package core

// HeldByOwner counts a user's attached sessions and their open channels. It
// distinguishes users of the same name by owner, which identifies an external user. An external
// user's sessions count whatever name they logged in with.
func (m *View) HeldByOwner(user, owner string, exceptNode uint64, at *Place, limit int) (sessions, channels int) {
	for _, s := range next(at, m.sessions.list, limit) {
		same := s.Owner == owner && (owner != "" || s.User == user)
		if same && !s.gone && s.attached() && s.Node != exceptNode {
			sessions++
			channels += s.unparkedChannels()
		}
	}
	return sessions, channels
}

func (s *session) unparkedChannels() (n int) {
	for _, h := range s.channels {
		if !h.Parked {
			n++
		}
	}
	return n
}
