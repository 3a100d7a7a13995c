package sidecar

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const (
	// refusalPause is the wait before a refusal is checked. A node that has just started may not know a user or a
	// vhost yet.
	refusalPause = 2 * time.Second
	// replacedWait is how long a connection waits for its own deployment while another has taken its place.
	replacedWait = 15 * time.Second
)

// situation is all that decides the fate of a connection which is looking for a node.
type situation struct {
	opening  bool // an application is opening the connection, and can try again by itself
	hasInput bool // the sidecar has publishes that the cluster, or its standby, may lack
	linkOpen bool // the previous link is only silent, and a direct connection would still be waiting
	replaced bool // new connections go to another deployment

	refusal    uint16        // the reply code of the right cluster's last refusal; 0 if it has given none
	refusedFor time.Duration // from its first refusal to that one
	refusedAgo time.Duration // since the first
	atLimit    bool          // that refusal names a connection limit

	waited, outageTimeout time.Duration
}

// verdict is the fate of such a connection.
type verdict int

const (
	keepTrying  verdict = iota
	deliverOnly         // close the application's connection, and keep trying for the sake of its input
	giveUp              // close the application's connection, and move its input to a new session if that is possible
)

// decide is the only place that ends a search for a node.
func decide(s situation) verdict {
	expired := s.waited >= s.outageTimeout
	if s.opening {
		// A sidecar's watch may have taken the last connection for a moment. Other connections can take all turns for a second try.
		triesAgain := s.atLimit && s.refusedFor < refusalPause && s.refusedAgo < 3*refusalPause
		if (s.refusal != 0 && !triesAgain) || expired {
			return giveUp
		}
		return keepTrying
	}
	// A direct connection never logs in again, so no refusal may end a connection whose first link can still answer.
	refused := s.refusal != 0 && s.refusedFor >= refusalPause && !s.linkOpen
	replaced := s.replaced && s.waited >= replacedWait && !s.linkOpen
	switch {
	case s.refusal == wire.ReplyNotFound, replaced: // the session is gone, and waiting cannot bring it back
		return giveUp
	case refused && !s.atLimit && (s.refusal == wire.ReplyAccessRefused || s.refusedFor >= s.outageTimeout):
		return giveUp // more logins could lock the account
	case !refused && !expired:
		return keepTrying
	case s.hasInput: // the application takes these publishes for sent, and will not repeat them
		return deliverOnly
	}
	return giveUp
}
