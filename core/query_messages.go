package core

import "github.com/understudy-mq/understudy/core/internal/annotation"

// These queries let operators inspect ready and unacknowledged messages. They deliver nothing, and
// change no flags or counters.

// MessageInfo is a ready message, for listings.
type MessageInfo struct {
	Place       int // in the order of delivery, from 0
	Redelivered bool
	Content     // without its record
}

// Messages returns up to limit ready messages of a queue in delivery order, starting at position
// from. It also returns their total number, and whether the queue exists.
func (m *View) Messages(vhost, queue string, from, limit int) (list []MessageInfo, all int, there bool) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil {
		return nil, 0, false
	}
	q := v.queueByName[queue]
	for i, r := range q.ready.Part(from, limit) {
		list = append(list, q.holding(&r, HoldingReady).MessageInfo)
		list[i].Place = from + i
	}
	return list, q.ready.Len(), true
}

// Overdue lists the queues that still have a ready message that expired before a time (Unix ms). It examines up to limit
// queues and messages.
func (m *View) Overdue(vhost string, before int64, at *Place, limit int) (names []string) {
	queues := m.queuesOf(vhost, at)
	from, _ := placeIn(queues, at.id)
	for _, q := range queues[from:] {
		if q.number() != at.id {
			at.id, at.in = q.number(), 0
		}
		if q.notes.FindExpired(&q.ready, before, &at.in, &limit) {
			names = append(names, q.Name)
		}
		if limit <= 0 {
			return names
		}
	}
	at.ended = true
	return names
}

// LastMessage is the number of a vhost's newest message.
func (m *View) LastMessage(vhost string) uint64 {
	if v := m.vhost[vhost]; v != nil {
		return v.Messages
	}
	return 0
}

// leadsWithLetter reports whether the message that is served next is a dead letter, and not work. A message that has
// returned to its queue is work. So is one that a delay or a move has brought to a queue that has had consumers.
func (q *queue) leadsWithLetter() bool {
	if q.ready.Len() == 0 {
		return false
	}
	r := q.ready.Top().Head()
	if r.Flags&flagSideData == 0 {
		return false
	}
	a := q.vhost.annotationsOf(r.Number)
	if a == nil || !a.Moved {
		return false
	}
	cause := Cause(a.Deaths)
	consumed := q.counters.Delivered+q.counters.DeliveredNoAck > 0
	return cause.Queue != q.Name && (!consumed || (cause.Reason != annotation.ReasonNames[annotation.Expired] && !cause.Redriven))
}

// StrandedLetters counts the dead letters that wait in a queue for a route.
type StrandedLetters struct {
	Vhost, Queue, Exchange string
	Count                  int
}

// StrandedLetters returns some of the queues whose dead letters wait for a route.
func (m *View) StrandedLetters() (list []StrandedLetters) {
	for _, v := range m.vhosts {
		if len(v.stranded) == 0 || v.hidden() {
			continue
		}
		for q := range v.queues.all() {
			if n := v.stranded[q.ID]; n > 0 && len(list) < pausedListed {
				list = append(list, StrandedLetters{v.Name, q.Name, q.set.DeadExchange, n})
			}
		}
	}
	return list
}

// DeliveryInfo is a delivery that awaits its settlement, for listings.
type DeliveryInfo struct {
	User, Connection, Session string // the session's key, "" for one without a name
	Node                      uint64 // the node at which the session is, or was last, attached
	Channel                   uint16
	Tag                       uint64
	Queue, Consumer           string // the consumer's tag, "" for a get and for a consumer that is gone
	Number                    uint64 // of the message in its vhost
	Since                     int64  // Unix ms, to the second
	Size                      uint64 // stored size of the message, including properties
	Redelivered               bool
	Owner                     string // as in SessionInfo
}

// Held is a filter for Deliveries. The zero value selects all.
type Held struct {
	Queue   string // "" for any, or DeletedQueues
	Session uint64 // 0 for any
	Before  int64  // only deliveries made before this time (Unix ms); 0 for any
}

// DeletedQueues selects the deliveries whose queue was deleted. No queue can have this name.
const DeletedQueues = "\n"

// Deliveries lists a vhost's deliveries that await a settlement, by session, channel and tag. It
// examines up to limit sessions, channels and deliveries.
func (m *View) Deliveries(vhost string, of Held, at *Place, limit int) (list []DeliveryInfo) {
	v := m.vhost[vhost]
	if v == nil {
		at.ended = true
		return nil
	}
	from, there := placeIn(m.sessions.list, max(at.id, of.Session))
	sessions := m.sessions.list[from:]
	if of.Session != 0 && there {
		sessions = sessions[:1]
	} else if of.Session != 0 {
		sessions = nil
	}
	for _, s := range sessions {
		if limit <= 0 {
			return list
		}
		if s.ID != at.id {
			at.id = s.ID
			at.in = 0
			at.tag = 0
			limit--
		}
		if !s.gone && s.vhost == v && !s.holds(&of, at, &limit, &list) {
			return list
		}
	}
	at.ended = true
	return list
}

// holds appends a session's matching deliveries to list. It returns false if it reached the limit
// first.
func (s *session) holds(of *Held, at *Place, limit *int, list *[]DeliveryInfo) bool {
	first, _ := placeIn(s.channels, at.in)
	for _, h := range s.channels[first:] {
		if h.number() != at.in {
			at.in = h.number()
			at.tag = 0
			*limit--
		}
		if len(h.Runs) == 0 { // it has made only deliveries that need no acknowledgement
			continue
		}
		for tag := h.flight.Next(at.tag + 1); tag != 0; tag = h.flight.Next(tag + 1) {
			if *limit <= 0 {
				return false
			}
			*limit--
			at.tag = tag
			since := h.madeBy(tag) - runMillis
			if of.Before != 0 && since >= of.Before {
				if h.Resumed { // runs are not in order of time
					continue
				}
				break
			}
			if x, wanted := h.delivery(tag, of.Queue); wanted {
				x.Since = since
				*list = append(*list, x)
			}
		}
	}
	return true
}

// delivery describes a delivery in flight. It returns false for a no-ack delivery, or one that is
// not from the requested queue.
func (h *channel) delivery(tag uint64, queue string) (DeliveryInfo, bool) {
	s, r := h.session, h.flight.Get(tag)
	q := s.vhost.queue[r.Queue]
	if q == nil && queue == DeletedQueues {
		return DeliveryInfo{User: s.User, Connection: s.Connection, Session: s.Key}, true
	}
	if r.Flags&flagNoAck != 0 || q == nil || (queue != "" && q.Name != queue) {
		return DeliveryInfo{}, false
	}
	x := DeliveryInfo{
		User:        s.User,
		Owner:       s.Owner,
		Connection:  s.Connection,
		Session:     s.Key,
		Node:        s.Node,
		Channel:     h.Number,
		Tag:         tag,
		Queue:       q.Name,
		Number:      r.Number,
		Size:        s.vhost.sizeOf(&r.Ref),
		Redelivered: s.vhost.redelivered(&r.Ref),
	}
	if c := s.vhost.consumer[r.Consumer]; c != nil {
		x.Consumer = c.Tag
	}
	return x, true
}
