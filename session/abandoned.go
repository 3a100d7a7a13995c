package session

import "github.com/understudy-mq/understudy/core/entry"

// Abandoner is an optional interface of an Endpoint. With it, the deliveries of a named session count
// as failed when the client's side ends the connection, as those of an anonymous session do.
type Abandoner interface {
	// Abandoned is called when the attachment ends. It reports whether the client's side has ended or
	// replaced the connection, and not the broker.
	Abandoned() bool
}

// isAbandoned reports whether the state machine is to learn that the client has abandoned the connection.
func (s *Session) isAbandoned() bool {
	e, ok := s.endpoint.(Abandoner)
	lasts := s.exact != nil || (s.grant.Named && s.grant.Expiry > 0)
	return ok && lasts && e.Abandoned()
}

// reportUnanswered reports a connection that lost its session to another one, and never answered. Its
// client has probably crashed and restarted before this node noticed.
func (s *Session) reportUnanswered() {
	if s.takenOver.CompareAndSwap(true, false) && s.isAbandoned() {
		// An error means that this node has lost its registration, which is not the client's fault.
		_ = s.group.submitter.Submit(entry.Append(nil, &entry.Abandoned{Ref: s.ref(0)}), 1)
	}
}
