package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// CopyOf is one message in one queue of a vhost, for as long as the queue has it.
type CopyOf struct {
	Vhost, Queue uint32
	Number       uint64
}

// CopyPlace is the state of a message in a queue.
type CopyPlace uint8

const (
	CopyReady CopyPlace = iota
	CopyInFlight
	CopyUnwritten // in flight, and needs no acknowledgement
	CopyWaiting   // delayed before it is ready again
)

// Copy describes a message in one queue.
type Copy struct {
	Place       CopyPlace
	Session     uint64 // set for a message in flight
	Channel     uint16
	Tag         uint64
	Loc         message.Loc
	Size        uint32
	Priority    int
	Failures    uint32
	Redelivered bool
	Expires     int64 // stamp, 0 for never
	Until       int64 // when a delayed message is due
	Remarks     string
	Died        int64 // when a pending dead letter died
	Reason      string
	Noted       bool
	Scheduled   bool
	Group       uint64 // the digest of its key in a queue with message groups
}

// Copies lists the messages of all queues, except purged ones and deliveries from deleted queues.
func Copies(m *Machine) map[CopyOf]Copy {
	all := map[CopyOf]Copy{}
	note := func(q *queue, r *ready.Ref, x Copy) {
		x.Loc, x.Size, x.Priority, x.Failures = message.Loc(r.Loc), r.Size, ready.LaneOf(r), r.Flags>>countShift
		if q.set.Ranked {
			x.Priority = (x.Priority + ready.Unranked) % ready.Ranks
		}
		x.Redelivered, x.Expires = r.Flags&flagRedelivered != 0, q.expiresAt(r)
		x.Remarks = string(q.vhost.remarks.of[r.Number].in(q.ID))
		x.Noted = r.Flags&flagNoted != 0
		x.Group = q.groupOf(r.Number)
		all[CopyOf{q.Vhost, q.ID, r.Number}] = x
	}
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			q.ready.Each(func(r ready.Ref) { note(q, &r, Copy{Place: CopyReady}) })
		}
		v.eachDelayed(func(x *delayed) {
			if q := v.queue[x.Queue]; q != nil {
				r := x.ref()
				copy := Copy{Place: CopyWaiting, Until: x.Until, Died: x.Died, Scheduled: x.Scheduled}
				if x.Died != 0 {
					copy.Reason = annotation.ReasonNames[x.letterRow.Reason]
				}
				note(q, &r, copy)
			}
		})
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Each(func(tag uint64, r *ledger.Record) {
				q := s.vhost.queue[r.Queue]
				if q == nil {
					return
				}
				x := Copy{Place: CopyInFlight, Session: s.ID, Channel: h.Number, Tag: tag}
				if r.Flags&flagNoAck != 0 {
					x.Place = CopyUnwritten
				}
				note(q, &r.Ref, x)
			})
		}
	})
	return all
}

// QueueLook describes a queue's settings.
type QueueLook struct {
	Name             string
	Limited          bool // it has a length or size limit
	DeliveryLimit    int64
	DeadLetters      bool
	Exchange, Key    string // the dead-letter route; Key is valid if KeyGiven
	KeyGiven         bool
	KeepsDeadLetters bool // a dead letter that enters it survives the current command
	ExpiresAtOnce    bool // messages expire unless they are delivered at once
	TTL              int64
	MaxPriority      uint8
	NoPriority       uint8 // the default priority
	GroupSource      string
}

// QueueLooks returns the queues by vhost and id.
func QueueLooks(m *Machine) map[[2]uint32]QueueLook {
	all := map[[2]uint32]QueueLook{}
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			look := QueueLook{Name: q.Name, Limited: q.trims, DeliveryLimit: q.deliveryLimit(), DeadLetters: q.set.DeadLetters,
				Exchange: q.set.DeadExchange, Key: q.set.DeadKey, KeyGiven: q.set.HasDeadKey, ExpiresAtOnce: q.set.TTL == 0,
				KeepsDeadLetters: !q.trims && !q.rejects() && q.set.TTL != 0, TTL: q.set.TTL, MaxPriority: q.set.MaxPriority,
				GroupSource: q.set.GroupKey}
			if q.set.Ranked {
				look.MaxPriority, look.NoPriority = 31, 4
			}
			all[[2]uint32{q.Vhost, q.ID}] = look
		}
	}
	return all
}

// DeadLettering returns the queues of a vhost that have messages and dead-letter them.
func DeadLettering(m *Machine, vhost string) (names []string) {
	for q := range m.vhost[vhost].queues.all() {
		if q.set.DeadLetters && q.ready.Len() > 0 {
			names = append(names, q.Name)
		}
	}
	return names
}

// Minted counts the messages that a vhost has created, and those that it has delayed.
type Minted struct{ Messages, Delayed uint64 }

// MintedBy returns the message counts of each vhost.
func MintedBy(m *Machine) map[uint32]Minted {
	all := map[uint32]Minted{}
	for _, v := range m.vhosts {
		all[v.Vhost] = Minted{v.Messages, v.Delayed}
	}
	return all
}

// ChannelLook describes a channel's state.
type ChannelLook struct {
	There, Dead, Confirm, Tx bool
	Tags                     []uint64
	Late                     []uint64 // some tags that a timeout has requeued
	Last                     uint64
	Consumers                []string
}

// LookAt returns the state of a session's channel, and whether the session has failed.
func LookAt(m *Machine, id uint64, number uint16) (x ChannelLook, failed bool) {
	s := m.session[id]
	if s == nil {
		return x, true
	}
	for _, h := range s.channels {
		if h.Number != number {
			continue
		}
		x = ChannelLook{There: true, Dead: h.Dead, Confirm: h.Confirm, Tx: h.Tx, Last: h.LastTag}
		h.flight.Each(func(tag uint64, _ *ledger.Record) { x.Tags = append(x.Tags, tag) })
		for _, c := range h.consumers {
			x.Consumers = append(x.Consumers, c.Tag)
			x.Late = append(x.Late, c.OldestTag, c.NewestTag)
		}
		x.Late = slices.DeleteFunc(append(x.Late, h.Lapsed), func(tag uint64) bool { return tag == 0 })
	}
	return x, s.Failed
}

// VhostNumber is the number of the vhost that a session is in.
func VhostNumber(m *Machine, session uint64) uint32 {
	if s := m.session[session]; s != nil {
		return s.Vhost
	}
	return 0
}

// IsNamed reports whether a session outlives its connection.
func IsNamed(m *Machine, session uint64) bool {
	s := m.session[session]
	return s != nil && s.named()
}

// MessageOf identifies a message by vhost and number.
type MessageOf struct {
	Vhost  uint32
	Number uint64
}

// Annotations is the routing data and dead-letter history that the broker stores for a message.
type Annotations struct {
	Key         string
	CC, BCC     []string
	Headers     []byte
	Priority    uint8
	Lowest      bool
	Moved       bool
	Exchange    string
	NewKey      bool
	FirstQueue  string
	FirstReason string
	Deaths      []Death
}

// DiedBeforeItsDelay reports whether a dead letter has been delayed, and last died in an earlier second.
func DiedBeforeItsDelay(m *Machine, x MessageOf) bool {
	at, _ := searchVhost(m.vhosts, x.Vhost)
	t := m.vhosts[at].annotationsOf(x.Number)
	return t.Waited && t.Deaths[0].Count == 1 && t.Deaths[0].Time < m.header.Stamp/1000
}

// Annotated returns the annotations of all messages that have any.
func Annotated(m *Machine) map[MessageOf]Annotations {
	all := map[MessageOf]Annotations{}
	for _, v := range m.vhosts {
		list := slices.Clone(v.annotations.list)
		v.eachPackedAnnotations(func(o object) { list = append(list, v.annotationsOf(o.(*encodedAnnotations).Number)) })
		for _, t := range list {
			x := Annotations{
				Key:        t.Key,
				CC:         t.CC,
				BCC:        t.BCC,
				Headers:    t.Headers,
				Priority:   t.Priority,
				Lowest:     t.Lowest,
				Moved:      t.Moved,
				Exchange:   t.Exchange,
				NewKey:     t.NewKey,
				FirstQueue: t.FirstQueue,
				Deaths:     t.Deaths,
			}
			if t.Moved {
				x.FirstReason = annotation.ReasonNames[t.FirstReason]
			}
			all[MessageOf{v.Vhost, t.Number}] = x
		}
	}
	return all
}

// Topology returns a hash of the state that determines how messages are routed and dead-lettered.
func Topology(m *Machine) (sum uint64) {
	for _, v := range m.vhosts {
		for _, x := range v.exchanges {
			sum += x.hash
		}
		for _, b := range v.bindings {
			sum += b.hash
		}
		for _, p := range v.policies {
			sum += p.hash
		}
		for q := range v.queues.all() {
			sum += mix(uint64(v.Vhost), uint64(q.ID))
		}
	}
	return sum
}

// RoutesOf returns the queues that an exchange selects for any of the keys. seed is for random
// exchanges.
func RoutesOf(m *Machine, vhost uint32, exchange string, keys []string, headers []byte, seed uint64) (routes []uint32) {
	v := vhostBy(m, vhost)
	v.router.Seed(seed)
	for _, key := range keys {
		routes = v.router.Route([]byte(exchange), []byte(key), func() message.Table { return message.TableOf(headers) }, routes)
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

func vhostBy(m *Machine, number uint32) *vhost {
	return m.vhosts[slices.IndexFunc(m.vhosts, func(v *vhost) bool { return v.Vhost == number })]
}

// AnyReinstate returns a random command for a channel, which often names a ready message of one of its consumers.
func AnyReinstate(m *Machine, r entry.Ref, random func(int) int) *entry.Reinstate {
	x := &entry.Reinstate{Ref: r, NoAck: random(3) == 0}
	h := m.channelBy(r.Session, r.Channel)
	if h == nil || h.session.vhost.queues.len() == 0 {
		return x
	}
	x.Tag = h.LastTag + uint64(random(4))
	queues := h.session.vhost.queues.live()
	q := queues[random(len(queues))]
	x.Queue = q.Name
	if len(h.consumers) > 0 && random(3) > 0 {
		c := h.consumers[random(len(h.consumers))]
		q = c.queue
		x.Consumer = c.Tag
		x.NoAck = c.NoAck
	}
	if q.ready.Len() > 0 {
		x.Number = q.ready.Top().First() + uint64(random(5)/3)
	}
	return x
}
