package driver

import (
	"encoding/json"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// detourAfter is how long a standby's leader must get no response from the primary before its
// followers relay its heartbeat notes.
const detourAfter = 600 * time.Millisecond

// notes has one encoded envelope for each address of the primary.
type notes = map[string]json.RawMessage

// detour carries notes between the primary and a standby's leader that has no path to it. Each note
// is passed on once, so to both ends a detour is only a slow heartbeat.
type detour struct {
	answered failover.Time // when the primary last answered this node itself
	wanted   bool          // the leader has asked this node to relay notes
	answers  notes         // the primary's responses, to be passed to the leader
	beats    notes         // the leader's notes, which this node sends instead of its own
}

// keep stores an answer of the primary for the leader, if the leader wants it.
func (x *detour) keep(address string, note []byte) {
	if !x.wanted {
		return
	}
	if x.answers == nil {
		x.answers = notes{}
	}
	x.answers[address] = note
}

// takeAnswers returns the stored answers, and forgets them.
func (d *Driver) takeAnswers() notes {
	d.mu.Lock()
	defer d.mu.Unlock()
	answers := d.detour.answers
	d.detour.answers = nil
	return answers
}

// hearCarried processes the primary's responses that a follower has relayed, and returns the notes
// for that follower's next heartbeats. d.mu is held.
func (d *Driver) hearCarried(answers notes) notes {
	beats := notes{}
	for address, note := range answers {
		if d.hear(address, note) {
			beats[address] = d.encode(d.echoes[address])
		}
	}
	return beats
}
