package driver

import (
	"encoding/json"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// detourAfter is how long a standby's leader must be without an answer of the primary before its
// followers carry its notes.
const detourAfter = 600 * time.Millisecond

// notes has one encoded envelope for each address of the primary.
type notes = map[string]json.RawMessage

// detour carries notes between the primary and a standby's leader that has no path to it. Each note
// is passed on once, so to both ends a detour is only a slow heartbeat.
type detour struct {
	answered failover.Time // when the primary last answered this node itself
	wanted   bool          // by the leader
	answers  notes         // of the primary, for the leader
	beats    notes         // of the leader, which replace this node's next notes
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

// hearCarried takes the answers that a follower has carried, and returns the notes for the next
// heartbeats. d.mu is held.
func (d *Driver) hearCarried(answers notes) notes {
	beats := notes{}
	for address, note := range answers {
		if d.hear(address, note) {
			beats[address] = d.encode(d.echoes[address])
		}
	}
	return beats
}
