package losttail

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// lostCommand is an unreplicated command, as a line of JSON in the output of lost-tail.
type lostCommand struct {
	Group      uint64        `json:"group"`
	Index      uint64        `json:"index"`
	Term       uint64        `json:"term"`
	Stamp      int64         `json:"stamp"` // Unix ms
	Node       uint64        `json:"node"`
	Command    string        `json:"command"`
	Session    uint64        `json:"session,omitempty"`
	Exchange   *string       `json:"exchange,omitempty"`
	RoutingKey string        `json:"routing_key,omitempty"`
	MessageID  string        `json:"message_id,omitempty"`
	Body       []byte        `json:"body,omitempty"`
	Fields     entry.Command `json:"fields,omitempty"`
	*lostVerdict
}

// lostVerdict holds the output fields that show whether a published message was consumed, survives
// on the new primary, or is missing.
type lostVerdict struct {
	Vhost     string   `json:"vhost,omitempty"`
	Queues    []queued `json:"queues"`
	Consumed  string   `json:"consumed"`
	Surviving string   `json:"surviving"`
	Repeats   bool     `json:"repeats,omitempty"`
	Missing   bool     `json:"missing"`
}

// listEntry prints the commands of an entry.
func listEntry(out *json.Encoder, r *record, outcomes map[tailKey]*tailOutcome) error {
	key := tailKey{group: r.Group, index: r.Index}
	return eachCommand(r, func(stamp int64, node uint64, cmd entry.Command) error {
		l := lostCommand{Group: r.Group, Index: r.Index, Term: r.Term, Stamp: stamp, Node: node}
		l.describe(cmd)
		if publishOf(cmd) != nil {
			l.lostVerdict = verdictOf(outcomes[key])
			key.number++
		}
		return out.Encode(l)
	})
}

// publishOf returns cmd as a publish, or nil if it is none. A message pulled from another fragment
// of the vhost counts as a publish, because that fragment may have deleted it before the failover.
func publishOf(cmd entry.Command) *entry.Publish {
	if x, ok := cmd.(*entry.PullAccept); ok {
		return &entry.Publish{Record: x.Record, Fragmented: x.Parts > 0}
	}
	x, _ := cmd.(*entry.Publish)
	return x
}

// verdictOf converts an outcome to its output fields. A nil outcome is unknown, and counts as
// missing.
func verdictOf(f *tailOutcome) *lostVerdict {
	if f == nil {
		return &lostVerdict{Queues: []queued{}, Consumed: api.Unknown, Surviving: api.Unknown, Missing: true}
	}
	return &lostVerdict{f.vhost, f.copies, f.consumed(), f.surviving, f.repeats, slices.ContainsFunc(f.copies, f.missing)}
}

// describe sets the output fields for a command. A publish is decoded into its exchange, routing
// key, message ID and body.
func (l *lostCommand) describe(cmd entry.Command) {
	l.Command = strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*entry.")
	x := publishOf(cmd)
	var m message.Record
	if x == nil || message.ParseRecord(x.Record, &m) != nil {
		l.Fields = cmd
		return
	}
	exchange := string(m.Exchange)
	if !entry.IsProvisional(x.Session) {
		l.Session = x.Session
	}
	l.Exchange = &exchange
	l.RoutingKey = string(m.RoutingKey)
	l.Body = m.Body
	if p, err := message.ParseProperties(m.Properties); err == nil {
		l.MessageID = p.MessageID
	}
}

// Export implements rejoin.Export. It writes the unreplicated commands as List does, but nothing if
// none of them is a publish.
func Export(former *datadir.Dir, cuts map[uint64]uint64, to io.Writer, advanced func()) (examined []uint64, err error) {
	t, err := newTail(former, cuts)
	if err != nil {
		return nil, err
	}
	t.advanced = advanced
	publishes := false
	err = t.each(t.cuts, func(r *record) error {
		return eachCommand(r, func(_ int64, _ uint64, cmd entry.Command) error {
			publishes = publishes || publishOf(cmd) != nil
			return nil
		})
	})
	if err != nil || !publishes {
		return t.examined(), err
	}
	_ = t.findOutcomes() // after an error, every message is exported as missing
	return t.examined(), t.List(to)
}

// List writes each command of the tail as a line of JSON.
func (t *Tail) List(to io.Writer) error {
	out := json.NewEncoder(to)
	return t.each(t.cuts, func(r *record) error { return listEntry(out, r, t.outcomes) })
}
