package sidecar

import (
	"context"
	"errors"
	"slices"
	"time"
)

// This file follows a crowded node's suggestion to continue at another one.

const (
	// moveTimeout limits the steps of a move before the hello. The application gets no frames meanwhile.
	moveTimeout = time.Second
	// nearby is how much longer the other node's greeting may take, so that no connection moves to a distant zone.
	nearby = 10 * time.Millisecond
)

var errMove = errors.New("the node has suggested another one")

// suggested returns the node with an announced address, or nil unless it is as good as the present one.
func (x *nodes) suggested(w wish, present *node, address string) *node {
	x.mu.Lock()
	defer x.mu.Unlock()
	at := slices.IndexFunc(x.all, func(n *node) bool {
		_, refuses := n.refusing[w.vhost]
		return n.name == address && n != present && n.greeted && x.suits(w, n) && !refuses && !n.slow && !n.hasStalled()
	})
	if at < 0 {
		return nil
	}
	if x.all[at].delay > present.delay+nearby {
		x.startProbe(x.all[at]) // otherwise one slow greeting would exclude the node permanently
		return nil
	}
	return x.all[at]
}

// move resumes the session at a suggested node, and returns nil if the connection stays. The present link remains open
// until the resume has succeeded, so a wrong suggestion costs no more than a short pause, and only once for a link.
func (c *conn) move(l *link, address string) *opening {
	target := c.s.nodes.suggested(c.wish(), l.node, address)
	if target == nil || l.triedMove {
		return nil
	}
	l.triedMove = true
	ctx, cancel := context.WithTimeout(c.ctx, moveTimeout)
	defer cancel()
	x := search{s: c.s, seeker: c, try: c.handshake}
	o, _ := x.tryNode(ctx, target) // it records the errors that concern other connections
	if o == nil {
		c.endHold()
	}
	return o
}
