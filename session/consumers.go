package session

import (
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session/auth"
)

// consumers lists a session's consumers, so that those that lose their read permission can be found.
// The apply goroutine takes mu, so no permission is evaluated while mu is held.
type consumers struct {
	mu        sync.Mutex
	byChannel map[uint16]map[string]*consumer // by channel and tag
	refused   map[uint16]bool                 // the open channels that were refused because a consumer lost its permission
	searches  uint64                          // number of searches for revoked consumers that have begun
	cleared   auth.Revision                   // the last revision of the permissions that revoked no consumer
}

// consumer is one basic.consume or AMQP 1.0 receiving link. It is distinct from a later consumer
// that reuses its channel and tag.
type consumer struct {
	channel    uint16
	tag, queue string
}

// revocation is a consumer that may no longer read its queue, with the text of the refusal.
type revocation struct {
	consumer *consumer
	text     string
}

// admit calls the permission check may, records the consumer if it passes, and returns the refusal
// or "". A consumer is either found by the search that follows a change of permissions, or checked
// against the new permissions.
func (l *consumers) admit(channel uint16, tag, queue string, may func() string) string {
	for {
		l.mu.Lock()
		searches := l.searches
		l.mu.Unlock()
		if refusal := may(); refusal != "" {
			return refusal
		}
		if l.add(&consumer{channel, tag, queue}, searches) {
			return ""
		}
	}
}

// add records a consumer. It returns false instead if a search for consumers that lost their read
// permission has begun since the caller read the counter l.searches.
func (l *consumers) add(c *consumer, searches uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.searches != searches {
		return false
	}
	if l.byChannel == nil {
		l.byChannel = map[uint16]map[string]*consumer{}
	}
	if l.byChannel[c.channel] == nil {
		l.byChannel[c.channel] = map[string]*consumer{}
	}
	l.byChannel[c.channel][c.tag] = c
	return true
}

func (l *consumers) remove(channel uint16, tag string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byChannel[channel], tag)
}

func (l *consumers) removeAll(channel uint16) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byChannel, channel)
}

// all yields the consumers. The caller holds l.mu.
func (l *consumers) all(yield func(*consumer) bool) {
	for _, byTag := range l.byChannel {
		for _, c := range byTag {
			if !yield(c) {
				return
			}
		}
	}
}

// queues returns the distinct queues of the consumers.
func (l *consumers) queues() (names []string) {
	visitUnlocked(&l.mu, l.all, func(c *consumer) { names = append(names, c.queue) })
	slices.Sort(names)
	return slices.Compact(names)
}

// revoked returns the consumers that may no longer read their queues. It evaluates the permission
// once for each queue, and not at all if the permissions are unchanged since it last found none.
func (l *consumers) revoked(a *auth.Access) (list []revocation) {
	revision := a.Revision()
	if !l.beginSearch(revision) {
		return nil
	}
	verdicts := map[string]string{} // by queue
	visitUnlocked(&l.mu, l.all, func(c *consumer) {
		text, known := verdicts[c.queue]
		if !known {
			text = a.StillReads(c.queue)
			verdicts[c.queue] = text
		}
		if text != "" {
			list = append(list, revocation{c, text})
		}
	})
	if list == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cleared = revision
	}
	return list
}

// beginSearch reports whether the consumers must be checked against a revision of the permissions.
func (l *consumers) beginSearch(revision auth.Revision) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cleared == revision {
		return false
	}
	l.searches++
	return true
}

// refusals returns a refusal for each channel that still has one of the revoked consumers, and adds
// the channel to refused. It leaves out the channels that are already in refused.
func (l *consumers) refusals(revoked []revocation, refused map[uint16]bool) (list []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range revoked {
		c := x.consumer
		if !refused[c.channel] && l.byChannel[c.channel][c.tag] == c {
			refused[c.channel] = true
			if l.refused == nil {
				l.refused = map[uint16]bool{}
			}
			l.refused[c.channel] = true
			list = append(list, Event{Kind: core.EffectRefused, Channel: c.channel, Code: core.CodeAccessRefused, Text: x.text})
		}
	}
	return list
}

// takeRefused returns the matching channels for which refusals has returned a refusal, and forgets them.
func (l *consumers) takeRefused(match func(channel uint16) bool) (channels []uint16) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for channel := range l.refused {
		if match(channel) {
			channels = append(channels, channel)
			delete(l.refused, channel)
		}
	}
	slices.Sort(channels)
	return channels
}
