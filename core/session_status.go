package core

import "github.com/understudy-mq/understudy/core/entry"

// SessionState is whether an attach created, resumed or took over its session.
type SessionState uint8

// The ways in which an attach can have obtained its session.
const (
	StateNew       SessionState = iota // made by this attachment
	StateResumed                       // the session had no connection
	StateTakenOver                     // it was attached to another connection, which has lost it
)

func (s SessionState) String() string { return [...]string{"new", "resumed", "taken-over"}[s] }

// An epoch packs the cluster's generation, which each promotion increments, above a count of the
// session's attachments. Later attachments therefore have higher epochs.
const epochCounterBits = 40

// EpochParts splits an epoch into the cluster's generation and the count of attachments.
func EpochParts(epoch uint64) (generation, counter uint64) {
	return epoch >> epochCounterBits, epoch & (1<<epochCounterBits - 1)
}

// SessionStatus describes a session to its client. It is the reply to a command in the log, so it
// reflects all earlier commands, even if the node's replica was behind when the client asked.
type SessionStatus struct {
	State        SessionState
	Expiry       uint32 // seconds
	KeepInFlight bool
	InFlight     int // deliveries that await a settlement
	Released     int // deliveries that the newest attach took from the session
	Channels     []ChannelStatus
	Publishers   []PublisherStatus
}

// ChannelStatus is a channel that has been used since the session was made.
type ChannelStatus struct {
	Number   uint16
	Highest  uint64   // the highest delivery tag so far
	InFlight []uint64 // tags of unsettled deliveries; at most statusTagsMax per session
}

// PublisherStatus is a publisher that numbers its messages.
type PublisherStatus struct {
	Name string
	Last uint64 // highest sequence seen
}

// statusTagsMax bounds the tags that a SessionStatus lists.
const statusTagsMax = 10_000

func (m *Machine) applySessionStatus(x *entry.SessionStatus) {
	s := m.sessionOf(&x.Ref)
	if s == nil || s.Failed || (x.Channel != 0 && m.channelOf(&x.Ref) == nil) {
		return
	}
	m.steps += (len(s.channels) + int(min(s.flying, statusTagsMax+s.noAck))) * stepsVisit
	if e := s.emit(&m.context, EffectStatus, x.Channel); e != nil {
		e.Command = entry.KindSessionStatus
		e.Status = s.status()
	}
}

func (s *session) status() *SessionStatus {
	x := &SessionStatus{
		State:        s.State,
		Expiry:       s.Expiry,
		KeepInFlight: s.KeepInFlight,
		InFlight:     int(s.flying - s.noAck),
		Released:     int(s.Released),
	}
	listed := 0
	for _, h := range s.channels {
		c := ChannelStatus{Number: h.Number, Highest: h.LastTag}
		for tag := h.flight.Next(1); tag != 0 && listed < statusTagsMax; tag = h.flight.Next(tag + 1) {
			if h.flight.Get(tag).Flags&flagNoAck == 0 {
				c.InFlight = append(c.InFlight, tag)
				listed++
			}
		}
		x.Channels = append(x.Channels, c)
	}
	for _, p := range s.publishers {
		x.Publishers = append(x.Publishers, PublisherStatus{Name: p.Name, Last: p.Highest})
	}
	return x
}
