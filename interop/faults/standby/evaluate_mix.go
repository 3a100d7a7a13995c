package standby

import (
	"time"
)

// right checks a delivery's queue and time, and the x-death header of a dead letter.
func (t *trial) right(m *message, s *seen) {
	v := &t.verdict
	wants := map[route]death{aged: {"aged", "expired"}, picky: {"picky", "rejected"}}
	age := s.at.Sub(m.sent)
	switch want, dies := wants[m.route]; {
	case m.route == picky && s.queue == "picky": // the consumer is about to reject the message
	case !m.route.endsIn(s.queue):
		v.fault("astray", "%s came from queue %s", m.id, s.queue)
	case dies && s.death == nil:
		v.fault("wrong death", "%s came without x-death", m.id)
	case dies && *s.death != want:
		v.fault("wrong death", "%s died in queue %s (%s)", m.id, s.death.queue, s.death.reason)
	case !dies && s.death != nil:
		v.fault("wrong death", "%s died in queue %s (%s) and should not have", m.id, s.death.queue, s.death.reason)
	case m.route == aged && age < early(ageLimit):
		v.fault("premature", "%s expired after %v, not %v", m.id, s.at.Sub(m.sent), ageLimit)
	case m.route == later && age < m.delay*stepped/100:
		v.fault("premature", "%s came after %v, not %v", m.id, s.at.Sub(m.sent), m.delay)
	}
	if m.route == picky && s.queue == "dead" && !t.rejected(m.id) {
		v.fault("wrong death", "%s says that it was rejected, and nobody has had it", m.id)
	}
}

// stepped is the minimum percentage of a long delay that must pass on the client's clock. Cluster
// time can jump forward to the wall clock after all nodes were down.
const stepped = 80

// early returns the shortest time that a duration of the broker may take on a client's clock.
// Cluster time is slewed by a hundredth.
func early(d time.Duration) time.Duration { return d * 95 / 100 }

// rejected reports whether a message has reached the rejecting consumer so far. Deliveries are
// checked in order.
func (t *trial) rejected(id string) bool { return t.lives[id] != nil && t.lives[id].picked }

// torn finds transactions of which the promoted cluster delivered a part while the rest was never
// delivered. If nothing at all may be lost, a part delivered by the primary counts too.
func (t *trial) torn() {
	for _, batch := range t.batches {
		var came, missing *message
		over := false
		for _, m := range batch {
			if l := t.lives[m.id]; l == nil {
				missing = m
			} else {
				came, over = m, over || l.promoted
			}
		}
		switch {
		case came == nil || missing == nil:
		case over || t.kind.whole:
			t.verdict.fault("torn", "%s came without %s of the same transaction", came.id, missing.id)
		}
	}
}

// thin describes the kinds of message that were never in flight while the standby took over, which
// makes the round vacuous. It returns "" if none is missing. Of the short-lived kinds, such as
// replies, any one suffices.
func (v *verdict) thin() string {
	for _, r := range []route{aged, later} {
		if v.Over[string(r)] == 0 {
			return "nothing of " + string(r) + " came over the switch"
		}
	}
	moment := 0
	for _, r := range []route{work, picky, twins, calls, replies} {
		moment += v.Over[string(r)]
	}
	if moment == 0 {
		return "nothing that was under way came over the switch"
	}
	return ""
}
