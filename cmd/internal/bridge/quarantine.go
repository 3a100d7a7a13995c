package bridge

import (
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

const (
	// KeyQuarantine is the key of a shovel that reads a quarantine of `standby lost-tail`. The key states
	// that the headers with LostPrefix can be trusted, for example to name a message's user.
	KeyQuarantine = "src-quarantine"
	// LostPrefix is the prefix of the headers that a quarantine adds to a message or renames.
	LostPrefix = "x-lost-"
)

// lostProperties are the keys of setters, by the names that those properties have in a quarantine.
var lostProperties = map[string]string{"expiration": "expiration", "user-id": "user_id", "cluster-id": "cluster_id"}

// lostHeaders are the renamed headers that a message gets back, apart from its own with LostPrefix.
var lostHeaders = []string{"CC", "BCC", "x-dedup-id", "x-pub-name", "x-pub-seq"}

// leaveQuarantine gives a recovered message the form in which it was published.
func (m *parcel) leaveQuarantine() {
	lost := map[string]any{}
	m.removeHeaders(func(key, value []byte) bool {
		name, added := strings.CutPrefix(string(key), LostPrefix)
		if added {
			lost[name] = message.Value(value)
		}
		return added
	})
	if key, ok := lost["routing-key"].(string); ok {
		m.key = key
		m.exchange, _ = lost["exchange"].(string)
	}
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		if slices.Contains(lostHeaders, name) || strings.HasPrefix(name, LostPrefix) {
			m.setHeader(name, lost[name])
		}
	}
	m.edit(func(p *message.Properties) {
		for name, property := range lostProperties {
			_ = setters[property](p, lost[name]) // a missing value changes nothing
		}
		if lost["priority"] != nil {
			p.Set |= message.PropPriority
		}
	})
}
