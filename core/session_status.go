package core

import "github.com/understudy-mq/understudy/core/entry"

// An epoch packs the cluster's generation, which each promotion increments, above a count of the
// session's attachments. Later attachments therefore have higher epochs.
const epochCounterBits = 40

// EpochParts splits an epoch into the cluster's generation and the count of attachments.
func EpochParts(epoch uint64) (generation, counter uint64) {
	return epoch >> epochCounterBits, epoch & (1<<epochCounterBits - 1)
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
