package core

// HeldByOwner is HeldBy for one user among those of a name. owner is as in SessionInfo. An external
// user's sessions count under every name that the user has logged in with.
func (m *Machine) HeldByOwner(user, owner string, exceptNode uint64, at *Place, limit int) (sessions, channels int) {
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
