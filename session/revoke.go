package session

import (
	"fmt"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session/auth"
)

// reading is the queues that a session consumes from.
type reading struct {
	mu     sync.Mutex
	queues map[uint16]map[string]string // by channel and consumer tag
}

// admit puts a consumer on the list if may does not refuse it, and answers what that says. Whoever takes a permission away
// finds it there, or it is judged by what is left; one that is refused is never found.
func (r *reading) admit(channel uint16, tag, queue string, may func() string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if refusal := may(); refusal != "" {
		return refusal
	}
	if r.queues == nil {
		r.queues = map[uint16]map[string]string{}
	}
	if r.queues[channel] == nil {
		r.queues[channel] = map[string]string{}
	}
	r.queues[channel][tag] = queue
	return ""
}

func (r *reading) remove(channel uint16, tag string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.queues[channel], tag)
}

func (r *reading) removeAll(channel uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.queues, channel)
}

// refused returns a refusal for each channel with a consumer that may no longer read its queue.
func (r *reading) refused(a *auth.Access) (refusals []Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for channel, consumers := range r.queues {
		for _, queue := range consumers {
			if text := a.StillReads(queue); text != "" {
				refusals = append(refusals, Event{Kind: core.EffectRefused, Channel: channel, Code: core.CodeAccessRefused, Text: text})
				break
			}
		}
	}
	return refusals
}

// outlawed returns why a session must end, or nil.
func (s *Session) outlawed() *Error {
	if why := s.excluded(); why != nil || s.access == nil {
		return why
	}
	if refusals := s.reading.refused(s.access); refusals != nil {
		return &Error{Code: core.CodeAccessRefused, Text: refusals[0].Text}
	}
	return nil
}

// excluded returns why the session's user may no longer be in its vhost, or nil.
func (s *Session) excluded() *Error {
	if s.access == nil {
		return nil
	}
	if home, ok := s.homeOf(s.vhost); !ok || home.ID != s.home.ID || home.Fragments == "" && home != s.home {
		return &Error{Code: core.CodeConnectionForced, Text: fmt.Sprintf("vhost '%s' is deleted", s.vhost)}
	}
	if s.external != nil {
		if err := s.external.lease.Check(); err != nil {
			return ended(err)
		}
	}
	switch s.access.Standing() {
	case auth.Gone:
		return &Error{Code: core.CodeConnectionForced, Text: fmt.Sprintf("user '%s' was deleted", s.user)}
	case auth.Outside:
		return &Error{Code: core.CodeAccessRefused, Text: noEntry(s.user, s.vhost)}
	}
	return nil
}

// noEntry is what a user hears who may not be in a vhost, in RabbitMQ's words.
func noEntry(user, vhost string) string {
	return fmt.Sprintf("access to vhost '%s' refused for user '%s'", vhost, user)
}

// Reauthorize closes the sessions that the registry does not allow any more: the client is told why, no event reaches it
// from now on, and the session leaves the machine without waiting for the client. To be called when the registry has
// changed. With Client.Links, a consumer that may no longer read ends alone.
func (b *Broker) Reauthorize() {
	for _, g := range *b.groups.Load() {
		g.reauthorize()
	}
}

func (g *group) reauthorize() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		g.reauthorizeSession(s)
	}
}

// linkGrace is the time that an endpoint has to close the channels of revoked consumers. A client
// that does not read its socket can delay that, and then loses its connection.
const linkGrace = 5 * time.Second

// reauthorizeSession ends the parts of a session that must end. The caller holds g.mu, so no
// channel's number is reused before its refusal is queued.
func (g *group) reauthorizeSession(s *Session) {
	if !s.links || s.cut || s.access == nil || s.excluded() != nil {
		g.closeIfOutlawed(s)
		return
	}
	refusals := s.reading.refused(s.access)
	if refusals == nil {
		return
	}
	s.endpoint.Events(refusals)
	time.AfterFunc(linkGrace, func() {
		defer panics.Recover(g.log, panics.Connection, nil)
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.sessions[s.id] == s {
			g.closeIfOutlawed(s)
		}
	})
}

// closeIfOutlawed closes a session if it must end. The caller holds g.mu.
func (g *group) closeIfOutlawed(s *Session) {
	if s.cut {
		return
	}
	why := s.outlawed()
	if why == nil {
		return
	}
	s.cut = true
	s.endpoint.Closed(why)
	detach := entry.Append(nil, &entry.Detach{Ref: s.ref(0)})
	go g.submitter.Submit(detach, 1) //nolint:errcheck // unregistered: ended with the node
}

// closed tells the endpoint that the attachment is over, unless it knows. The caller holds group.mu.
func (s *Session) closed(why *Error) {
	s.pause.set(false)
	s.release()
	if !s.cut {
		s.endpoint.Closed(why)
	}
}
