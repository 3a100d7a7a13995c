package state

// A node's mark also covers the input that follows a request for which it closes the connection. A live application
// learns of that loss from the close. Nobody would for publishes that are confirmed already, or whose application has gone.

// resent is the input that a session repeats after a promotion, or recovers. It counts as stored only once the
// connection has outlasted its mark.
type resent struct {
	from, to uint64 // to is 0 if there is none
	marked   bool   // the last tick has found all of it stored
}

// add includes the input that a node lacks at a resume.
func (r *resent) add(from, to uint64) {
	if r.to > 0 {
		from = min(from, r.from)
	}
	if from < to {
		*r = resent{from: from, to: to}
	}
}

// tick ends the doubt at the second tick after the mark. A close would have followed that at once.
func (r *resent) tick(stored uint64) {
	if r.marked {
		*r = resent{}
	}
	r.marked = r.to > 0 && stored >= r.to
}

// proven returns the part of an offset that no close can take back.
func (r *resent) proven(offset uint64) uint64 {
	if r.to == 0 {
		return offset
	}
	return min(offset, r.from)
}

// Repeating reports whether a broker's close now leaves resent input in doubt.
func (s *Session) Repeating() bool { return s.resent.to > 0 }
