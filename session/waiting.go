package session

import "github.com/understudy-mq/understudy/core/entry"

// ReportWaiting is a command method that tells the state machine whether the node keeps the client
// waiting, so that no timer counts that time against it. Call it after Flush: the end of a wait must
// follow the commands that have waited.
func (s *Session) ReportWaiting(waiting bool) {
	if waiting == s.keptWaiting {
		return
	}
	s.keptWaiting = waiting
	if s.early != nil && s.early.attached != nil { // only an ordinary command makes the session's id usable
		s.add(&entry.Waiting{On: waiting})
		_ = s.Flush() // a failure closes the endpoint
		return
	}
	// A flush here could split the input that an exact session must submit together.
	if s.submitRelaxed(entry.Append(nil, &entry.Waiting{Ref: s.ref(0), On: waiting}), 1, false) != nil {
		s.keptWaiting = !waiting
	}
}

// IsExact reports whether the session is an exact one, whose client is a sidecar.
func (s *Session) IsExact() bool { return s.exact != nil }

// AwaitsStandby reports whether a vhost's replies and deliveries may be waiting for a late standby.
func (f *Flow) AwaitsStandby(vhost string) bool {
	w := f.waits.Load()
	return w != nil && (w.vhosts[vhost] != "" || w.delayed[vhost])
}

// SetDelayed replaces the set of vhosts whose replies wait for a late standby, even if their publishers
// are not blocked. The Flow takes ownership of the map.
func (f *Flow) SetDelayed(vhosts map[string]bool) { f.change(func(w *waits) { w.delayed = vhosts }) }
