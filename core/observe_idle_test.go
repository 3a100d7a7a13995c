package core_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// chronicle is an Observer that keeps the explanations of each message's incidents.
type chronicle map[message.Loc][]string

func (chronicle) Wants(*core.Incident) bool                   { return true }
func (chronicle) Requested(core.IncidentKind, string, string) {}
func (chronicle) QueueDeleted(string)                         {}

func (c chronicle) Observe(x *core.Incident, _ core.Actor, text string) {
	c[x.Loc] = append(c[x.Loc], x.ClientID+": "+text)
}

// checkpointOf brings rows up to date, and returns a reader of them.
func checkpointOf(m *core.Machine, rows map[string][]byte) core.RowReader {
	m.Checkpoint(func(key, value []byte) { rows[string(key)] = slices.Clone(value) }, func(key []byte) { delete(rows, string(key)) })
	keys := slices.Sorted(maps.Keys(rows))
	return func(prefix []byte, visit func(key, value []byte) bool) {
		at, _ := slices.BinarySearch(keys, string(prefix))
		for at < len(keys) && strings.HasPrefix(keys[at], string(prefix)) && visit([]byte(keys[at]), rows[keys[at]]) {
			at++
		}
	}
}

// A search skips the log while its messages are idle, so it would miss any incident of that time.
func TestAMessageThatACheckpointShowsAsIdleHasHadNoIncident(t *testing.T) {
	type claim struct {
		*core.Idle
		loc       message.Loc
		incidents int
	}
	lasted, ended := 0, 0
	for seed := range uint64(5) {
		seen := chronicle{}
		x := newStorm(t, seed)
		build := pick(x, core.New, core.NewFrugal, core.NewNarrow)
		x.d = coretest.NewOf(x, build)
		x.calm.d = x.d
		x.plain = build(1)
		x.plain.Observe("/", "", seen)
		x.alike(nil)
		x.storm(0)
		rows := map[string][]byte{}
		var claims []claim
		for range 30 {
			for range 12 {
				x.step()
			}
			reader := checkpointOf(x.plain, rows)
			for _, c := range claims {
				switch {
				case !c.Lasts(reader):
					ended++
				case len(seen[c.loc]) > c.incidents:
					t.Fatalf("seed %d: the message of entry %d seems idle after %q", seed, c.loc.Index(), seen[c.loc][c.incidents:])
				case !c.Empty():
					lasted++
				}
			}
			for loc, incidents := range seen {
				if idle, ok := x.plain.Idle(loc, loc, func(message.Loc) bool { return true }); ok {
					claims = append(claims, claim{idle, loc, len(incidents)})
				}
			}
		}
	}
	if lasted < 100 || ended < 100 {
		t.Errorf("messages have stayed idle %d times, and have not %d times", lasted, ended)
	}
}

func TestTheEndOfAnMQTTSessionIsExplainedByItsCause(t *testing.T) {
	on := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	attach := func(expiry uint32, expect entry.Expect) *entry.Attach {
		return &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + "alarm", Expiry: expiry, KeepOnClose: true, Expect: expect}
	}
	for cause, c := range map[string]struct {
		expiry uint32
		end    entry.Command
	}{
		"Clean Start":                  {60, attach(60, entry.ExpectNew)},
		"took over its client id":      {0, attach(0, 0)},
		"expiry interval of 60 s":      {60, &entry.Detach{Ref: on}},
		"connection was lost, and the": {0, &entry.Detach{Ref: on}},
		"client disconnected, and the": {0, &entry.End{Ref: on}},
		"node went down":               {0, &entry.NodeUp{Node: 1, Nonce: 8}},
		"closed by user 'ops'":         {60, &entry.SessionClose{Session: 1, Text: "session closed by user 'ops'"}},
	} {
		seen := chronicle{}
		d := coretest.New(t)
		d.Machine.Observe("/", "", seen)
		d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
		record := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q"), Properties: []byte{0, 0}})
		d.Batch(1, attach(c.expiry, 0), &entry.ChannelOpen{Ref: on},
			&entry.QueueDeclare{Ref: on, Name: "q", Exclusive: true}, &entry.Publish{Ref: on, Record: record})
		if _, control := c.end.(*entry.NodeUp); control {
			d.Control(c.end)
		} else {
			d.Batch(1, c.end)
		}
		d.Stamp += 61_000
		d.Control(&entry.Tick{})
		texts := slices.Concat(slices.Collect(maps.Values(seen))...)
		if len(texts) != 3 || !strings.HasPrefix(texts[2], "alarm: deleted with its MQTT session") || !strings.Contains(texts[2], cause) {
			t.Errorf("the incidents are %q, want the cause %q", texts, cause)
		}
	}
}
