package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/feature"
)

// This file exports and imports the sessions of a moving vhost. A paused vhost has only detached
// named sessions. They get new ids, because an id belongs to its group, so the export names them by
// their keys.

func (e *exporter) sessionKey(s *session) {
	var k sessionKey
	if s != nil {
		k = sessionKey{s.principal(), s.Key}
	}
	e.Text(&k.principal)
	e.Text(&k.key)
	e.steps += len(k.principal) + len(k.key)
}

// sessionByKey decodes a session's key, and returns the session or nil.
func (in *importer) sessionByKey() *session {
	var k sessionKey
	in.Text(&k.principal)
	in.Text(&k.key)
	return in.v.byKey[k]
}

// owned exports a row that belongs to a session.
func (e *exporter) owned(s *session, r codable) {
	e.object(r)
	e.sessionKey(s)
}

// owned decodes a row that belongs to a session, and returns the session, or nil if the import has
// failed.
func (in *importer) owned(r codable) *session {
	in.row(r)
	if s := in.sessionByKey(); in.need(s != nil) {
		return s
	}
	return nil
}

func (e *exporter) sessions() bool {
	if e.Fragmented && e.v.retained.len()+e.v.wills.len() > 0 {
		e.Obstacle = "a fragmented vhost cannot have MQTT's retained messages and wills: stop the MQTT clients, and delete the retained messages"
		return false
	}
	return e.eachSession(func(s *session) bool {
		if e.Fragmented && s.named() {
			e.Obstacle = fmt.Sprintf("the named session %.100q of user '%s' cannot be divided among fragments: "+
				"stop its client or bridge, and close the session", s.Key, s.User)
		}
		e.object(&s.sessionRow)
		return true
	})
}

func (in *importer) session() {
	m, s := in.m, &session{vhost: in.v}
	if !in.row(s) || !in.need(s.named() && !s.attached()) {
		return
	}
	m.header.Sessions++
	m.touch(&m.header)
	s.FirstID = cmp.Or(s.FirstID, s.ID)
	s.ID = m.header.Sessions
	s.Vhost = in.v.Vhost
	m.addSession(s)
	s.transcript.each(m.touch)
	m.touch(s)
}

func (e *exporter) channels() bool {
	return e.eachSession(func(s *session) bool {
		return byIndex(e, s.channels, &e.at.Item, func(h *channel) {
			row := h.channelRow
			if s.exact() {
				row.Pending = nil // these have sections of their own
				row.Parts = nil
				row.PartBytes = 0
				row.KeptParts = 0
			}
			e.owned(s, &row)
		})
	})
}

func (in *importer) channel() {
	var row channelRow
	s := in.owned(&row)
	// A named session becomes exact only with its transcript, which follows.
	if !in.need(s != nil && (row.Parked || s.exact() || in.m.has(feature.LeasedSessions)) && len(row.Parts)+len(row.Pending) == 0) {
		return
	}
	row.Session = s.ID
	h := newChannel(s, row)
	h.flight.Loaded(h.LastTag)
	s.channels = append(s.channels, h)
	in.m.touch(h)
}

func (e *exporter) consumers() bool {
	return e.eachQueue(func(q *queue) bool {
		return byIndex(e, q.consumers.live(), &e.at.Item, func(c *consumer) {
			e.owned(c.channel.session, &c.consumerRow)
			e.Bool(new(q.Active == c.Number))
			e.steps += len(c.channel.consumers) / pointersMoved
		})
	})
}

func (in *importer) consumer() {
	c, active := &consumer{}, false
	s := in.owned(c)
	in.Bool(&active)
	q := in.v.queue[c.Queue]
	if !in.need(s != nil && q != nil && s.channel(c.Channel) != nil) {
		return
	}
	c.Vhost = in.v.Vhost
	c.Session = s.ID
	h := s.channel(c.Channel)
	at, _ := slices.BinarySearchFunc(h.consumers, c, func(a, b *consumer) int { return cmp.Compare(a.Number, b.Number) })
	c.link(&in.m.context, q, h)
	h.consumers = slices.Insert(h.consumers[:len(h.consumers)-1], at, c)
	if active {
		q.Active = c.Number
		in.m.touch(q)
	}
	in.m.touch(c)
}

// windows exports the sessions' deduplication ids. Its cursor is a chunk number, not an index,
// because chunks can be dropped even in a paused vhost.
func (e *exporter) windows() bool {
	return e.eachSession(func(s *session) bool {
		for _, w := range s.windows {
			if w.Chunk <= e.at.Item {
				continue
			}
			if e.full() {
				return false
			}
			e.owned(s, &windowRow{Stamp: w.Stamp, Excused: w.Excused, Extension: w.Extension, Digests: s.mask(clone(w.Digests))})
			e.at.Item = w.Chunk
		}
		return true
	})
}

func (in *importer) window() {
	m, w := in.m, &window{}
	w.session = in.owned(w)
	if !in.need(len(w.Digests)%digestBytes == 0) {
		return
	}
	m.header.Chunks++
	m.touch(&m.header)
	w.Session = w.session.ID
	w.Chunk = m.header.Chunks
	w.Digests = w.session.mask(w.Digests)
	m.dedup.add(w)
	m.touch(w)
	for len(m.dedup.seen) > m.bounds.groupIDs {
		m.evictWindow()
	}
}

func (e *exporter) publishers() bool {
	return e.eachSession(func(s *session) bool {
		return byIndex(e, s.publishers, &e.at.Item, func(p *publisher) { e.owned(s, &p.publisherRow) })
	})
}

func (in *importer) publisher() {
	p := &publisher{}
	if s := in.owned(p); in.need(len(p.Bits) == sequenceBits/8) {
		p.Session = s.ID
		s.publishers = append(s.publishers, p)
		in.m.dedup.publishers++
		in.m.touch(p)
	}
}
