package session

import (
	"fmt"
	"sync"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// usage counts the connections and channels of this node's sessions, by principal: users of one
// name have the same limits, but each has its own count. Connections and channels that are opened
// on several nodes at the same moment may exceed a limit.
type usage struct {
	elsewhere func(user, owner string) (connections, channels int)

	mu          sync.Mutex
	byPrincipal map[string]*used
}

type used struct{ connections, channels int }

// others returns the counts of the session's user on other nodes, or zero if limits has no limit. It
// may wait for those nodes, so the caller holds no lock.
func (u *usage) others(s *Session, limits used) (others used) {
	if limits.connections >= 0 || limits.channels >= 0 {
		others.connections, others.channels = u.elsewhere(s.user, s.owner())
	}
	return others
}

// add raises the connection and channel counts of the session's user, or returns false if that
// would exceed a limit. A negative limit means unlimited. others are the counts on other nodes.
func (u *usage) add(s *Session, limits, others, more used) bool {
	principal := s.principal()
	u.mu.Lock()
	defer u.mu.Unlock()
	own := u.byPrincipal[principal]
	if own == nil {
		own = &used{}
	}
	exceeds := func(limit, more, here, there int) bool { return limit >= 0 && more > 0 && here+there+more > limit }
	if exceeds(limits.connections, more.connections, own.connections, others.connections) ||
		exceeds(limits.channels, more.channels, own.channels, others.channels) {
		return false
	}
	u.byPrincipal[principal] = own
	own.connections += more.connections
	own.channels += more.channels
	return true
}

func (u *usage) remove(principal string, less used) {
	u.mu.Lock()
	defer u.mu.Unlock()
	own := u.byPrincipal[principal]
	if own == nil { // a link without channels has outlived its user's last connection
		return
	}
	own.connections -= less.connections
	own.channels -= less.channels
	if *own == (used{}) {
		delete(u.byPrincipal, principal)
	}
}

// share is one session's contribution to its user's connection and channel counts.
type share struct {
	usage       *usage     // nil: nothing is counted
	mu          sync.Mutex // the apply goroutine takes it, so no other node is queried under it
	over        bool
	connections int // 0 for a link with a socket of its own
	channels    map[uint16]struct{}
}

// takeConnection counts the session as a connection of its user, or returns an error at the
// connection limit.
func (s *Session) takeConnection(u *usage) *Error {
	limit := s.access.Limits().Connections
	limits := used{limit, -1}
	if !u.add(s, limits, u.others(s, limits), used{connections: 1}) {
		code := core.CodeNotAllowed
		if s.exact != nil && s.exact.Resumes { // its previous connection may still be counted
			code = core.CodeConnectionForced
		}
		return &Error{
			Code: code,
			Text: fmt.Sprintf("connection refused for user '%s': user connection limit (%d) is reached", s.user, limit),
		}
	}
	s.share.usage = u
	s.share.connections = 1
	return nil
}

// release stops watching for the expiry of the session's login, and subtracts its connection and
// channels from the user's counts. It is idempotent.
func (s *Session) release() {
	if s.external != nil {
		s.external.unwatch()
	}
	x := &s.share
	if x.usage == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.over {
		x.over = true
		x.usage.remove(s.principal(), used{x.connections, len(x.channels)})
	}
}

// authorizeChannel counts a channel that is opened or closed. It returns a refusal at the user's
// channel limit, and "" otherwise.
func (s *Session) authorizeChannel(cmd entry.Addressed) string {
	if s.share.usage == nil {
		return ""
	}
	switch x := cmd.(type) {
	case *entry.ChannelOpen:
		return s.countChannel(x.Channel, used{-1, s.access.Limits().Channels})
	case *entry.ChannelClose:
		s.releaseChannel(x.Channel)
	}
	return ""
}

func (s *Session) countChannel(number uint16, limits used) (refusal string) {
	x := &s.share
	others := x.usage.others(s, limits)
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, open := x.channels[number]; open || x.over {
		return ""
	}
	if !x.usage.add(s, limits, others, used{channels: 1}) {
		return fmt.Sprintf("number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
			s.user, limits.channels)
	}
	if x.channels == nil {
		x.channels = map[uint16]struct{}{}
	}
	x.channels[number] = struct{}{}
	return ""
}

func (s *Session) releaseChannel(number uint16) {
	x := &s.share
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, open := x.channels[number]; open && !x.over {
		delete(x.channels, number)
		x.usage.remove(s.principal(), used{channels: 1})
	}
}
