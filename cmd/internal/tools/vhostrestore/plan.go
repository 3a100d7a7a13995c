package vhostrestore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// namesShown is the number of queues or users that a note names.
const namesShown = 10

// Plan describes a restore before it changes the cluster.
type Plan struct {
	Vhost     string    `json:"vhost"`
	As        string    `json:"as"`
	At        time.Time `json:"at"`
	Backup    string    `json:"backup"`
	Cluster   string    `json:"cluster"` // of which the backup was taken
	Queues    int       `json:"queues"`
	Exchanges int       `json:"exchanges"`
	Bindings  int       `json:"bindings"`
	Policies  int       `json:"policies"`
	Messages  uint64    `json:"messages"` // in queues and at delayed exchanges
	Streamed  uint64    `json:"stream_messages"`
	Retained  uint64    `json:"retained_messages"`
	// Notes state how the new vhost differs from the original, and which messages it may lose.
	Notes []string `json:"notes"`
	// Replaces is the vhost that a restore in place deletes, if there is one.
	Replaces *Replaced `json:"replaces,omitempty"`
	// NotAdmitted are the users who have permissions in the backup, but none after a restore in place.
	NotAdmitted []string `json:"users_not_admitted,omitempty"`

	bridges []bridge.Bridge
}

func newPlan(f *found, o Options) *Plan {
	c := f.salvage.Counts()
	p := &Plan{
		Vhost: o.Vhost, As: cmp.Or(o.As, o.Vhost), At: o.At.UTC(), Backup: o.Backup, Cluster: o.Past.Seed().Cluster,
		Queues: c.Queues, Exchanges: c.Exchanges, Bindings: c.Bindings, Policies: c.Policies,
		Messages: c.Messages + c.Delayed, Streamed: c.Streamed, Retained: c.Retained, Notes: []string{}, bridges: f.bridges,
	}
	p.noteExpiry(&c, o.Expire)
	p.noteNames(c.AutoDelete, "These auto-delete queues are deleted with their messages when their last consumer leaves")
	p.noteNames(c.Exclusive, "These exclusive queues become ordinary queues without bindings")
	p.note(c.Unacknowledged, "Unacknowledged messages become ready, and are flagged as redelivered")
	p.note(c.Delayed, "Delayed messages are routed at their original times, or at once if those have passed")
	p.note(c.Letters, "Dead letters that were on their way return to their queues")
	p.note(c.LostLetters, "Dead letters that were on their way from deleted queues are left out")
	p.note(f.missing(), "The backup is missing messages of streams, which may be of other vhosts")
	p.note(uint64(c.Sessions), "Named and MQTT sessions are left out")
	p.note(uint64(len(f.bridges)), "Shovels and federation upstreams are left out; --bridges-to saves them for an import")
	if len(f.chosen.groups) > 1 {
		p.note(uint64(len(f.chosen.groups)), "The fragments are merged into an ordinary vhost")
	}
	if !f.chosen.active {
		p.Notes = append(p.Notes, "The backup has the vhost only as it was when it paused for a move, which may be earlier than this time.")
	}
	return p
}

// missing returns the number of stream messages that the vhost's groups should have, but do not.
func (f *found) missing() (n uint64) {
	for _, group := range f.chosen.groups {
		if r, ok := f.set.Local(group); ok {
			for _, gap := range r.State.Files().Missing() {
				n += gap.To - gap.From
			}
		}
	}
	return n
}

func (p *Plan) noteExpiry(c *core.SalvageCounts, expire bool) {
	if expire {
		p.note(c.Expired, "Messages whose TTL has passed expire at once")
		p.noteNames(c.Aging, "These streams drop the messages that are past their maximum age at once")
		return
	}
	p.note(c.Expiring, "Messages that had a TTL will not expire")
	p.noteNames(c.Aging, "These streams drop their messages after their maximum age, which counts from now")
}

func (p *Plan) note(count uint64, text string) {
	if count > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("%s (%d).", text, count))
	}
}

func (p *Plan) noteNames(names []string, text string) {
	if len(names) == 0 {
		return
	}
	list := console.Cell(strings.Join(names[:min(len(names), namesShown)], ", "))
	if len(names) > namesShown {
		list += fmt.Sprintf(" and %d more", len(names)-namesShown)
	}
	p.Notes = append(p.Notes, text+": "+list+".")
}

func (p *Plan) total() uint64 { return p.Messages + p.Streamed + p.Retained }

// Summary counts the objects of the restore, in one line.
func (p *Plan) Summary() string {
	return fmt.Sprintf("messages: %d, queues: %d, exchanges: %d, bindings: %d, policies: %d",
		p.total(), p.Queues, p.Exchanges, p.Bindings, p.Policies)
}

// Bridges returns a definitions file with the vhost's shovels and federation upstreams. It contains
// their passwords.
func (p *Plan) Bridges() ([]byte, error) {
	file := api.Definitions{ProductName: "Understudy", FeatureLevel: entry.Level}
	for _, b := range p.bridges {
		file.Parameters = append(file.Parameters,
			api.Parameter{Component: b.Component, Vhost: p.As, Name: b.Name, Value: json.RawMessage(b.CurrentValue())})
	}
	return json.MarshalIndent(file, "", "  ")
}
