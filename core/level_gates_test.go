package core_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// The tests run some cases at these feature levels, whose logs the state machine still replays.
const (
	levelStreams = 2
	levelGuards  = 3
	levelReports = 4
)

const gatesScript = "testdata/levels/gates.txt"

// Each case of the script runs at the level of its gate and at the level before, and prints the lines
// whose output differs. The script states the levels itself, so a gate that moves fails its case.
func TestEveryGateChangesBehaviourAtItsLevel(t *testing.T) {
	datadriven.RunTest(t, gatesScript, func(t *testing.T, x *datadriven.TestData) string {
		var level int
		x.ScanArgs(t, "level", &level)
		lines := strings.Split(x.Input, "\n")
		before, after := runAtLevel(t, level-1, lines), runAtLevel(t, level, lines)
		if slices.Equal(before, after) {
			t.Errorf("%s: level %d changes nothing for %s", x.Pos, level, x.Cmd)
		}
		var out strings.Builder
		for i, line := range lines {
			if before[i] != after[i] {
				fmt.Fprintf(&out, "%s\n  before: %s\n  after:  %s\n", line, before[i], after[i])
			}
		}
		return out.String()
	})
}

func TestEveryGateOfTheStateMachineHasACase(t *testing.T) {
	script, err := os.ReadFile(gatesScript)
	if err != nil {
		t.Fatal(err)
	}
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	asked := regexp.MustCompile(`(?m)^[^/\n]*\bfeature\.([A-Z]\w+)`) // outside comments
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range asked.FindAllStringSubmatch(string(text), -1) {
			if gate := match[1]; gate != "Gate" && !strings.Contains(string(script), "\n"+gate+" level=") {
				t.Errorf("%s asks for %s, which has no case in %s", path, gate, gatesScript)
			}
		}
	}
}

// runAtLevel returns the output of each line in a group of that level with two sessions. A line is a
// command of the scripts, one of their directives without input, or "probe" and a key of gateProbes.
func runAtLevel(t *testing.T, level int, lines []string) (outputs []string) {
	d := coretest.NewReleased(t)
	d.Control(&entry.LevelRaise{Level: uint8(level)})
	d.Script(&datadriven.TestData{Cmd: "setup", CmdArgs: []datadriven.CmdArg{{Key: "2"}}})
	for _, line := range lines {
		var out string
		switch verb, argument, _ := strings.Cut(line, " "); verb {
		case "probe":
			out = fmt.Sprint(gateProbes[argument](t, d))
		case "wait", "state":
			out = d.Script(&datadriven.TestData{Cmd: verb, CmdArgs: []datadriven.CmdArg{{Key: argument}}})
		default:
			out = d.Script(&datadriven.TestData{Cmd: "run", Input: line})
		}
		if out == "" {
			out = "(nothing)"
		}
		outputs = append(outputs, strings.ReplaceAll(strings.TrimSpace(out), "\n", "\n          "))
	}
	return outputs
}

// gateProbes send the commands, and read the state, that the language of the scripts cannot.
var gateProbes = map[string]func(*testing.T, *coretest.Driver) any{
	"readers of reports need a tag": func(_ *testing.T, d *coretest.Driver) any { return d.Machine.TagsReportReaders() },
	"fingerprint":                   func(_ *testing.T, d *coretest.Driver) any { return d.Machine.Fingerprint() },
	"number of policies":            func(_ *testing.T, d *coretest.Driver) any { return len(d.Machine.Policies("/")) },
	"a switchover keeps offsets": func(_ *testing.T, d *coretest.Driver) any {
		return d.Machine.KeepsOffsets(entry.PromotionPlanned)
	},
	"confirms wait by the mode of the cluster": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(clusterMode(1, "link-confirm", "sync"))
		return len(d.Machine.Confirms()) > 0
	},
	"confirms wait by the default of a pair": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.ReplicationMode{Definition: core.DefaultMode, AsOf: 1})
		return len(d.Machine.Confirms()) > 0
	},
	"confirms wait after another vhost gets a policy": func(_ *testing.T, d *coretest.Driver) any {
		own, other := confirmPolicy("p", ".*", "link-confirm", "sync"), confirmPolicy("p", ".*", "link-confirm", "async")
		other.Vhost = "neighbour"
		d.Control(own, &entry.LinkGate{Cluster: coretest.SourceCluster, Standby: "first", State: entry.GateUp})
		d.Control(&entry.VhostCreate{ID: other.Vhost, Name: other.Vhost}, other)
		return d.Machine.Link().Confirms == entry.GateUp
	},
	"the group watches for stalls": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.WatchStalls{})
		return d.Machine.WatchesStalls()
	},
	"number of restored messages in a queue with a limit of 1": func(t *testing.T, d *coretest.Driver) any {
		overfullCopy(t, d, "x-max-length", int32(1))
		return len(readyTexts(d, "copy", "q"))
	},
	"a new user has a revision": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.UserPut{Name: "u"})
		return d.Machine.Users()[0].Revised != 0
	},
	"a migration is refused": func(_ *testing.T, d *coretest.Driver) any {
		effects := d.Batch(1, &entry.Attach{Vhost: "/", Connection: core.MigrationPeer + " -> pipe"})
		return slices.ContainsFunc(effects, func(e core.Effect) bool { return e.Kind == core.EffectRefused })
	},
	"number of dead letters to read": func(_ *testing.T, d *coretest.Driver) any {
		d.Batch(1, &entry.Settle{Ref: ref, Outcome: entry.Rejected, First: 1, Last: 1})
		return len(d.Letters(1))
	},
	"number of parameters after one is set": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.VhostParameter{Vhost: "/", Component: "c", Name: "n", Value: "1"})
		return len(d.Machine.AllVhostParameters())
	},
	"revision of the parameter": func(_ *testing.T, d *coretest.Driver) any { return d.Machine.VhostParameterRevision("/", "c", "n") },
	"revision of a register after it is set": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.LinkRegister{Cluster: coretest.SourceCluster, Name: "r", Revision: 1, Value: []byte("1")})
		_, revision := d.Machine.Register("r")
		return revision
	},
	"ordered publish without a route": func(_ *testing.T, d *coretest.Driver) any {
		return formatted(d.Batch(1, &entry.Publish{
			Ref:       entry.Ref{Session: 3, Epoch: 1, Channel: 1},
			Mandatory: true,
			DedupID:   []byte("id"),
			Publisher: []byte(entry.PublisherOrdered),
			Record:    coretest.Record("", "nowhere", nil, ""),
		}))
	},
	"protocol of a publish after SetProtocol": func(_ *testing.T, d *coretest.Driver) any {
		d.Batch(1, &entry.SetProtocol{Ref: ref, Protocol: entry.ProtocolSTOMP})
		d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("", "q", nil, "")})
		all, _ := d.Machine.Traffic("/")
		return all[slices.IndexFunc(all, func(x core.Traffic) bool { return x.Published > 0 })].Protocol
	},
	"number of replies to AttachExact":  func(_ *testing.T, d *coretest.Driver) any { return len(d.Batch(1, attachExact("e", 1, 0))) },
	"number of replies to AttachLeased": func(_ *testing.T, d *coretest.Driver) any { return len(d.Batch(1, attachLeased("e", 1, 0))) },
	"pieces after a resume":             piecesAfterAResume,
	"discards of a resent transaction":  discardsOfAResentTransaction,
	"the deployment's id": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.Parameter{Name: core.ParameterDeployment, Value: "id"})
		return fmt.Sprintf("%q", d.Machine.Deployment())
	},
	"previews are supported": func(_ *testing.T, d *coretest.Driver) any {
		return d.Machine.Preview(core.PreviewRequest{Vhost: "/", VhostID: "v1"}).Supported
	},
	"number of replies to SubscriberOpen": func(_ *testing.T, d *coretest.Driver) any {
		d.Batch(1, &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + "c", Expiry: 60})
		return len(d.Batch(1, &entry.SubscriberOpen{Ref: entry.Ref{Session: 3, Epoch: 1}}))
	},
	"number of replies to a report after a takeover": func(_ *testing.T, d *coretest.Driver) any {
		first := entry.Ref{Session: 3, Epoch: 1, Channel: 1}
		sub := deviceSubscribes(1, "t", false)
		d.Batch(1, attachSubscriber("c"), &entry.SubscriberOpen{Ref: first}, sub, publishTo("amq.topic", "t", nil))
		d.Batch(1, attachSubscriber("c"), &entry.SubscriberOpen{Ref: entry.Ref{Session: 3, Epoch: 2}})
		return len(d.Batch(1, &entry.SubscriberSent{Ref: first, UnsentFrom: 1}))
	},
	"number of retained messages of two topics with one key": func(_ *testing.T, d *coretest.Driver) any {
		own := entry.Ref{Session: 3, Epoch: 1, Channel: 1}
		d.Batch(1, attachSubscriber("c"), &entry.SubscriberOpen{Ref: own},
			&entry.Publish{Ref: own, Retain: true, Record: topicRecord("fw/1.2", "x")},
			&entry.Publish{Ref: own, Retain: true, Record: topicRecord("fw/1/2", "x")})
		var s core.Salvage
		d.Machine.Salvage(entry.CopyKey{ID: "v1"}, &s)
		return s.Counts().Retained
	},
	"number of deliveries to a member that is too small": func(_ *testing.T, d *coretest.Driver) any {
		small, large := entry.Ref{Session: 3, Epoch: 1, Channel: 1}, entry.Ref{Session: 4, Epoch: 1, Channel: 1}
		shared := entry.Subscription{Name: "$share/g/t", Exchange: "amq.topic", Queue: "shared", Key: "t", Shared: true}
		limited := shared
		limited.SetSizeLimit(10)
		d.Batch(1, attachSubscriber("a"), &entry.SubscriberOpen{Ref: small}, &entry.Subscribe{Ref: small, Subscription: limited},
			attachSubscriber("b"), &entry.SubscriberOpen{Ref: large}, &entry.Subscribe{Ref: large, Subscription: shared})
		effects := d.Batch(1, &entry.Publish{Ref: large, Record: topicRecord("t", "more than ten bytes")})
		return len(slices.DeleteFunc(effects, func(e core.Effect) bool { return e.Kind != core.EffectDelivered || e.Session != 3 }))
	},
	"number of retained messages of a user who may have one": func(t *testing.T, d *coretest.Driver) any {
		d.Control(&entry.Quotas{Retained: 1})
		retainAs(d, connectDevice(t, d, "u", "c", 0), "a", "b")
		return retainedCount(d)
	},
	"number of deliveries in flight": func(_ *testing.T, d *coretest.Driver) any {
		return coretest.Queues(&d.Machine.View, "/")[0].Unacknowledged
	},
	"a message is flagged": func(_ *testing.T, d *coretest.Driver) any {
		fresh, total := unflagged(d.Machine)
		return len(fresh) < total
	},
	"number of retained messages after a deletion": func(t *testing.T, d *coretest.Driver) any {
		retainAs(d, connectDevice(t, d, "u", "c", 0), "a")
		d.Batch(1, deletionOf(searchRetained(t, d, "a", 1)[0]))
		return retainedCount(d)
	},
	"number of messages after a removal": func(_ *testing.T, d *coretest.Driver) any {
		d.Batch(1, &entry.Remove{Ref: ref, Queue: "q", Number: 1})
		return len(core.Copies(d.Machine))
	},
	"number of copies after a move has begun": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.CopyStep{CopyKey: entry.CopyKey{ID: "v2", Copy: 1}, Phase: entry.CopyArriving, Name: "other"})
		return len(d.Machine.Copies("v2"))
	},
	"number of registered vhosts after RestorePut": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.RestorePut{VhostPut: entry.VhostPut{ID: "v2", Name: "other", Group: 1}})
		return len(d.Machine.RegisteredVhosts())
	},
	"name of a restored vhost after RestoreReplace": func(_ *testing.T, d *coretest.Driver) any {
		d.Control(&entry.VhostPut{ID: "v2", Name: "old", Group: 1},
			&entry.RestorePut{VhostPut: entry.VhostPut{ID: "v3", Name: "new", Group: 1}},
			&entry.RestoreReplace{ID: "v3", Replaced: "v2"})
		return d.Machine.RegisteredVhostByID("v3").Name
	},
	"number of levels that a revival adds": func(_ *testing.T, d *coretest.Driver) any {
		before := d.Machine.Level()
		d.Control(&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "a"})
		d.Control(revival)
		return d.Machine.Level() - before
	},
	"a busy vhost's commands are deferred": func(t *testing.T, d *coretest.Driver) any {
		var declares []entry.Command
		for i := range 100 {
			declares = append(declares, &entry.QueueDeclare{Ref: ref, Name: fmt.Sprint("q", i)})
		}
		m := core.NewThrifty(1)
		applyPublishes(t, m, d.Machine.Level(), 1, declares...)
		return m.Work().Deferred > 0
	},
	"messages that expire in the second vhost in one Tick": func(t *testing.T, d *coretest.Driver) any {
		x := newTenantOf(t, core.NewNarrow(1), uint8(d.Machine.Level()))
		x.queues(1, table("x-message-ttl", int32(5)))
		publishToFirst(x, 10)
		x.addNeighbour("")
		x.stamp += 10
		x.tick()
		q, _ := x.m.Queue(neighbourVhost, "q")
		return 1 - q.Ready
	},
	"deleting the oldest queue costs more among more queues": func(t *testing.T, d *coretest.Driver) any {
		steps := func(n int) uint64 {
			x := newTenant(t, uint8(d.Machine.Level()))
			x.queues(n, nil)
			return x.stepsOf(&entry.QueueDelete{Ref: ref, Name: nth(0)})
		}
		return steps(120) > steps(12)
	},
	"rows for 2000 messages that may die": func(t *testing.T, d *coretest.Driver) any {
		x := newTenant(t, uint8(d.Machine.Level()))
		x.fanOut(1, deadLettersTo("amq.direct"))
		x.each(2000, func(i int) entry.Command { return publishTo("amq.fanout", nth(i), nil) })
		rows := 0
		x.m.Checkpoint(func(_, _ []byte) { rows++ }, func([]byte) {})
		return rows
	},
	"dead letters during a memory alarm": func(t *testing.T, d *coretest.Driver) any {
		return grownUnderAlarm(t, uint8(d.Machine.Level()), "a TTL", 1).ready(nth(0))
	},
	"steps of a byte limit for 300 messages": func(t *testing.T, d *coretest.Driver) any {
		x := newTenant(t, uint8(d.Machine.Level()))
		x.fillWork(nil)
		before := x.m.Work().Steps
		x.setPolicy("max-length-bytes", int32(1<<20))
		return x.m.Work().Steps - before
	},
	"a long selector costs over 20 steps a byte": func(t *testing.T, d *coretest.Driver) any {
		x := newTenant(t, uint8(d.Machine.Level()))
		x.queues(1, nil)
		return x.stepsOf(bindTo("amq.topic", nth(0), "#", table("x-selector", longSum))) > uint64(20*len(longSum))
	},
	"ready messages after a burst to a best-effort subscriber": func(t *testing.T, d *coretest.Driver) any {
		x := newTenant(t, uint8(d.Machine.Level()))
		attachDevices(x, 1, subscribesToBurst)
		x.do(burst(3000)...)
		return x.ready(burstQueue)
	},
	"deliveries to a subscriber that have their expiry": func(t *testing.T, d *coretest.Driver) any {
		var subscriber entry.Ref
		for _, e := range d.Batch(1, attachSubscriber("c")) {
			subscriber = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: firstSubscriber.Channel}
		}
		effects := d.Batch(1, &entry.SubscriberOpen{Ref: subscriber},
			&entry.QueueDeclare{Ref: subscriber, Name: "t", Arguments: table("x-message-ttl", int32(50))},
			&entry.Consume{Ref: subscriber, Queue: "t", Tag: "t"}, publishTo("", "t", nil))
		return len(slices.DeleteFunc(effects, func(e core.Effect) bool {
			return e.Extra == nil || !bytes.Contains(e.Extra.Remarks, []byte(core.RemarkExpires))
		}))
	},
	"refusals of a publish to too many queues for one command": func(t *testing.T, d *coretest.Driver) any {
		x := newTenantOf(t, core.NewFanningOut(1), uint8(d.Machine.Level()))
		x.fanOut(fanOutQueues, nil)
		x.do(publishTo("amq.fanout", "", nil))
		return len(x.refusals)
	},
	"transaction above a session's limit": func(t *testing.T, d *coretest.Driver) any {
		effects := applyPublishes(t, core.NewNarrow(1), d.Machine.Level(), 9, &entry.TxSelect{Ref: ref})
		return formatted(effects[len(effects)-1:])
	},
	"a loop of queues reaches the limit on copies": func(t *testing.T, d *coretest.Driver) any {
		var loop []entry.Command
		for i := range 4 {
			name := fmt.Sprint("q", i)
			loop = append(loop,
				&entry.QueueDeclare{Ref: ref, Name: name, Arguments: overflowsIntoFanout},
				&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: "amq.fanout", Destination: name}})
		}
		m := core.NewNarrow(1)
		applyPublishes(t, m, d.Machine.Level(), 1, loop...)
		return m.Work().Dropped.Count > 0
	},
}

var overflowsIntoFanout = message.AppendTable(nil, message.Table{
	{Key: "x-max-length", Value: int32(0)},
	{Key: "x-dead-letter-exchange", Value: "amq.fanout"},
})

// applyPublishes gives a state machine with small limits a level and a session. It then applies the
// commands and n publishes to amq.fanout, and returns all effects.
func applyPublishes(t *testing.T, m *core.Machine, level uint64, n int, cmds ...entry.Command) []core.Effect {
	var control, client []byte
	for _, cmd := range []entry.Command{
		&entry.LevelRaise{Level: uint8(level)},
		&entry.NodeUp{Node: 1, Nonce: 7},
		&entry.VhostCreate{ID: "v1", Name: "/"},
	} {
		control = entry.Append(control, cmd)
	}
	opening := []entry.Command{&entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}}
	publish := []entry.Command{&entry.Publish{Ref: ref, Record: coretest.Record("amq.fanout", "", nil, "")}}
	for _, cmd := range slices.Concat(opening, cmds, slices.Repeat(publish, n)) {
		client = entry.Append(client, cmd)
	}
	var fx core.Effects
	data := coretest.Entry(1000, entry.Batch{Commands: control}, entry.Batch{Node: 1, Incarnation: 1, Seq: 1, Commands: client})
	if err := m.Apply(1, data, &fx); err != nil {
		t.Fatal(err)
	}
	return fx.List
}

func formatted(effects []core.Effect) string {
	var lines []string
	for i := range effects {
		lines = append(lines, coretest.Format(&effects[i]))
	}
	return strings.Join(lines, "\n")
}
