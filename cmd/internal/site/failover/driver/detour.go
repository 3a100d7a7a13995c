package driver

import (
	"encoding/json"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// detourAfter is how long a standby's leader must get no response from the primary before its
// followers relay its failover messages in their heartbeats.
const detourAfter = 600 * time.Millisecond

// notes has one encoded failover message for each address of the primary.
type notes = map[string]json.RawMessage

// detour relays failover messages between the primary and a standby's leader that cannot reach it.
// Each message is passed on once, so to both ends relaying looks like a slow heartbeat.
type detour struct {
	answered failover.Time // when the primary last answered this node itself
	wanted   bool          // the leader has asked this node to relay notes
	answers  notes         // the primary's responses, to be passed to the leader
	beats    notes         // the leader's notes, which this node sends instead of its own
}

// keep stores the primary's heartbeat response for the standby's leader, if that leader has asked
// this node to relay.
func (x *detour) keep(address string, note []byte) {
	if !x.wanted {
		return
	}
	if x.answers == nil {
		x.answers = notes{}
	}
	x.answers[address] = note
}

// takeAnswers returns the primary's heartbeat responses that wait to be relayed to the standby's
// leader, and forgets them.
func (d *Driver) takeAnswers() notes {
	d.mu.Lock()
	defer d.mu.Unlock()
	answers := d.detour.answers
	d.detour.answers = nil
	return answers
}

// hearCarried processes the primary's responses that a follower has relayed, and returns the
// failover messages for that follower's next heartbeats. d.mu is held.
func (d *Driver) hearCarried(answers notes) notes {
	beats := notes{}
	for address, note := range answers {
		if d.hear(address, note) {
			beats[address] = d.encode(d.echoes[address])
		}
	}
	return beats
}
