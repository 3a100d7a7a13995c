package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/message"
)

// bookkeeper is an Observer that derives from the incidents alone how many copies of each message
// the queues hold.
type bookkeeper struct {
	published, explained map[message.Loc]bool
	copies               map[message.Loc]int
	kinds                map[core.IncidentKind]int
}

func (*bookkeeper) Wants(*core.Incident) bool                   { return true }
func (*bookkeeper) Requested(core.IncidentKind, string, string) {}
func (*bookkeeper) QueueDeleted(string)                         {}

func (b *bookkeeper) Observe(x *core.Incident, _ core.Actor, text string) {
	b.kinds[x.Kind]++
	switch x.Kind {
	case core.IncidentPublished:
		b.published[x.Loc] = true
	case core.IncidentEnqueued:
		if b.explained[x.Loc] = strings.Contains(text, "stream"); !b.explained[x.Loc] {
			b.copies[x.Loc]++
		}
	case core.IncidentDelivered, core.IncidentRequeued, core.IncidentDelayed, core.IncidentDeadLettered:
	default: // an end, or a present state
		b.explained[x.Loc] = true
		b.copies[x.Loc]--
	}
}

// Under random commands an observed state machine acts like any other, and no message vanishes
// without an incident that says why.
func TestEveryMessageOfAStormIsAccountedFor(t *testing.T) {
	kinds := map[core.IncidentKind]int{}
	for seed := range uint64(20) {
		b := &bookkeeper{map[message.Loc]bool{}, map[message.Loc]bool{}, map[message.Loc]int{}, kinds}
		x := newStorm(t, seed)
		build := pick(x, core.New, core.NewFrugal, core.NewNarrow)
		x.d = coretest.NewOf(x, build)
		x.calm.d = x.d
		x.plain = build(1)
		x.plain.Observe("/", "", b)
		x.alike(nil)
		x.storm(400)
		x.plain.Survey()
		if x.plain.Fingerprint() != x.d.Machine.Fingerprint() {
			t.Fatalf("seed %d: observing has changed the state", seed)
		}
		for loc := range b.published {
			if !b.explained[loc] || b.copies[loc] > 0 {
				t.Fatalf("seed %d: the message of entry %d has vanished (%d copies)", seed, loc.Index(), b.copies[loc])
			}
		}
	}
	if len(kinds) < 15 {
		t.Errorf("too few kinds of incident have occurred: %v", kinds)
	}
}
