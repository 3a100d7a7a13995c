package groups

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"reflect"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// summary is the part of a group's state that the leader sends in its periodic status messages
// (bulletins), so that a node without a replica reads it without a request. It is sent as the
// Link's position in 24 bytes, which changes with each entry of a standby, and then the other
// fields that are not zero, as JSON.
type summary struct {
	Level uint64
	Link  core.Link
}

const positionBytes = 24

// codedSummary is the part of a group's state that the leader sends to nodes without a replica,
// with its encoding. It never changes.
type codedSummary struct {
	summary
	bytes []byte
}

// Summarize implements replication.Options.Summary.
func (s *Set) Summarize(id uint64) (encoded []byte, changed bool) {
	r := s.Replica(id)
	if id == System || r == nil {
		return nil, false
	}
	var now summary
	r.State.View(func(m *core.View) { now = summary{m.Level(), m.Link()} })
	last := r.sent.Load()
	if last != nil && last.summary == now {
		return last.bytes, false
	}
	encoded, _ = binary.Append(nil, binary.BigEndian, now.Link.Position) // cannot fail for a value of fixed size
	if changed = last == nil || last.withoutPosition() != now.withoutPosition(); changed {
		text, _ := json.Marshal(nonZero(reflect.ValueOf(now.withoutPosition()))) // cannot fail for numbers, strings and booleans
		encoded = append(encoded, text...)
	} else {
		encoded = append(encoded, last.bytes[positionBytes:]...)
	}
	r.sent.Store(&codedSummary{now, encoded})
	return encoded, changed
}

func (x summary) withoutPosition() summary {
	x.Link.Position = entry.Position{}
	return x
}

// nonZero returns a struct as a map without the fields that are zero.
func nonZero(v reflect.Value) any {
	if v.Kind() != reflect.Struct {
		return v.Interface()
	}
	fields := map[string]any{}
	for f, value := range v.Fields() {
		if !value.IsZero() {
			fields[f.Name] = nonZero(value)
		}
	}
	return fields
}

// reported returns the summary of a group's state that its leader last sent, and false if none has
// arrived.
func (r *Replica) reported() (summary, bool) {
	b, _ := r.Raft().Summary()
	if last := r.received.Load(); last != nil && bytes.Equal(last.bytes, b) {
		return last.summary, true
	}
	var x summary
	if len(b) < positionBytes || json.Unmarshal(b[positionBytes:], &x) != nil {
		return summary{}, false
	}
	_, _ = binary.Decode(b, binary.BigEndian, &x.Link.Position) // b is long enough
	r.received.Store(&codedSummary{x, b})
	return x, true
}

// pastBulletins reports whether this node has a replica that is not older than the last summary of
// the group's state from its leader.
func (r *Replica) pastBulletins() bool {
	if g := r.Raft(); g != nil {
		if _, index := g.Summary(); index != 0 {
			applied, _ := r.State.Applied()
			return applied >= index && r.Local()
		}
	}
	return r.Local()
}

// Link returns a group's replication state: as applied here, or else as the leader last reported
// it. The leader reports a change at once, except that Position may be a second old. The result is
// the zero value unless the group is Known. Link does not wait for a group that is stuck.
func (s *Set) Link(id uint64) core.Link {
	r := s.Replica(id)
	if r == nil {
		return core.Link{}
	}
	if r.pastBulletins() {
		if l, _ := r.State.Link(); r.Local() {
			return l
		}
	}
	x, _ := r.reported()
	return x.Link
}

// Level returns a group's feature level: as applied here, or else as the leader last reported it.
// It is 0 if this node has no replica and has heard from no leader.
func (s *Set) Level(id uint64) (level uint64) {
	r := s.Replica(id)
	if r == nil {
		return 0
	}
	if r.pastBulletins() {
		if level = r.State.Level(); r.Local() { // checked afterwards, or the level could be that of a discarded replica
			return level
		}
	}
	x, _ := r.reported()
	return x.Level
}

// Known reports whether a group's replication state and feature level are known: this node has a
// replica, or has heard from a leader since its start.
func (s *Set) Known(id uint64) bool {
	r := s.Replica(id)
	if r == nil || r.pastBulletins() {
		return r != nil
	}
	_, ok := r.reported()
	return ok
}
