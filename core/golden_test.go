package core

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/system"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// tails are the optional fields at the end of rows. They are written only if set, so other rows
// keep their older format. Append new ones at the end, so that existing golden lines do not change.
var tails = []string{".Granted", ".Given", ".Crashed", ".Waited", ".Annotations.Waited",
	".Pending.Annotations.Waited", ".Died", ".Reason", ".From", ".Keyed", ".ToKey",
	".Lowest", ".Annotations.Lowest", ".Pending.Lowest", ".Pending.Annotations.Lowest",
	".Trace", ".Origin", ".Reads", ".Offset", ".NotBefore", ".Paused",
	".Behind", ".Policy", ".OperatorPolicy", ".Busy", ".Changing", ".NextQueue", ".NextExchange", ".NextRank",
	".Spread", ".Annotations.Spread", ".Pending.Annotations.Spread",
	".ClientID", ".Sole", ".Parent", ".Revision", ".Ending",
	".Guard.Number", ".Guard.Standby", ".Guard.Off", ".SourceGuard.Number", ".SourceGuard.Standby", ".SourceGuard.Off",
	".Registers.Name", ".Registers.Revision", ".Registers.Value", sessionOwner,
	".Fragments", ".Topology.Version", ".Topology.Step", queueCreated, ".Purged", ".To", ".RemoteQueue",
	".Barred", ".Holds", ".Shuns", ".Reports", ".Predates", ".Skips",
	".Copy", ".MoveOf", ".Phase", ".Imported.Section", ".Imported.Object", ".Imported.Part", ".Imported.Item", ".Staged", ".Lenient",
	".FirstID", ".Record", ".Moving", ".Halted", ".Relaxes", ".OwnAtLoss", ".PulledAtLoss",
	headerTimeout, ".Cache", ".KeysAfter", ".Protocol", ".Stretched", ".Slow",
	".Principal", ".Quotas.ParkedSessions", ".Quotas.Wills", ".Quotas.WillBytes", ".Quotas.Retained", ".Quotas.RetainedBytes",
	".Rivals", ".Overdrawn", ".ReserveLeft", ".ReserveSize", ".ReserveStamp",
	".Rules.NackCounts", ".Rules.RequeueToBack", ".Rules.HasLimit", ".Rules.Limit", ".Hashing", ".LastPosition", ".Position",
	".Tagged",
	".GroupTurns", ".GroupsAtLoss", ".Pending.GroupDigests",
	".Rules.TimeoutReleases", ".Action", ".OldestTag", ".NewestTag", ".Lapsed", ".Rescan",
	".Draining",
	".Abandoned", ".Bookmarks.Queue", ".Bookmarks.Consumer", ".Bookmarks.Start", ".Bookmarks.Tag", ".Bookmarks.Epoch",
	".Bookmarks.Offset", ".Bookmarks.NotBefore",
	".Answered", ".LastQueue", ".Inherited", ".Origin.Group", ".Origin.Generation", ".Origin.Sessions", ".Origin.Inherited",
	".DelaysResume", ".LettersResume", ".LettersMultiply", ".NextTurn",
	".Scheduled", ".Pending.Due",
	".LastResume", ".Topology", ".InheritedTopology", ".Stub",
	".WatchesStalls", ".Downtime", ".Stopped", ".Lag", ".LagCounted", ".LagEnds", ".WaitingClients",
	".Excused", ".ExcusedLag", ".WaitBegan", ".Renewed", ".Extension", ".WaitEnded",
	".ClusterMode", ".ModeAsOf",
	".Unchecked", ".StallEnded", ".Alarmed", ".BurstEnds", ".HoldEnds", ".Slack.Messages", ".Slack.Bytes", ".Slack.Ends", ".Slack.LastLate",
	".Continued",
	".Slack.Shortest", ".Slack.AwaitsUntil", ".Late", ".Overdue", ".Slack.Overstay", ".Held",
	".Checksums",
	".Clients.Prefetch", ".Clients.RelaxedChecks", ".Slack.Restored.Last", ".Slack.Restored.Messages", ".Slack.Restored.Bytes",
	".Slack.Restored.Bound", ".Restored",
	".Title",
	".Revised",
	".Home"}

// headerTimeout names the header's optional field Timeout, as opposed to a consumer's mandatory
// one.
const headerTimeout = ".Header.Timeout"

// sessionOwner names a session's optional field Owner, as opposed to a queue's mandatory one.
const sessionOwner = ".Session.Owner"

// queueCreated names a queue's optional field Created, as opposed to a user's mandatory one.
const queueCreated = ".Queue.Created"

// taskFields are the fields of a deferredRow that TestTasksLookAsTheirFormatSays covers.
var taskFields = []string{".Kind", ".Subject", ".Channel", ".Cursor", ".Begun", ".Parts.Loc", ".Parts.Size"}

func TestTasksLookAsTheirFormatSays(t *testing.T) {
	var now strings.Builder
	for _, kind := range []taskKind{taskCloseChannel, taskFailChannel, taskFailSession, taskEndSession, taskGiveUp,
		taskFindLate, taskSettle, taskDeleteQueue, taskPurgeQueue, taskDeleteExchange, passNodeRestarted, passNodeDown,
		passFenceCancelled, passDisown, passVhostDeleted, passShortenTimeout, passPromote, passRestartExpiry, passSpare,
		passDoubt, passWake, passVhostMoves, taskFanOut} {
		c := codec.Coder{Encoding: true}
		(&task{Ending: lost, Kind: kind, Subject: 300, Channel: 301, Cursor: 302, Begun: true}).code(&c, false)
		fmt.Fprintf(&now, "task %x\n", c.Buf)
	}
	c := codec.Coder{Encoding: true}
	f := fanOut{Record: []byte("record"), tracing: tracing{"trace", 303}, Routes: []byte{0, 0, 1, 48}}
	(&deferredRow{Command: f.encode(), task: task{Kind: taskFanOut}, Parts: []message.Part{{Loc: 305, Size: 306}}}).code(&c)
	fmt.Fprintf(&now, "fan-out %x\n", c.Buf)
	golden.Check(t, "testdata/tasks.golden", now.String())
}

func TestDeliveryCountsLookAsTheirFormatSays(t *testing.T) {
	letter, requeued := codec.Coder{Encoding: true}, codec.Coder{Encoding: true}
	(&annotation.Data{Moved: true, Spread: 300, EarlierFailures: 301}).Code(&letter)
	(&remarksRow{Releases: []releases{{300, 301}}}).code(&requeued)
	golden.Check(t, "testdata/counts.golden", fmt.Sprintf("annotations %x\nremarks %x\n", letter.Buf, requeued.Buf))
}

func TestRepairsLookAsTheirFormatSays(t *testing.T) {
	death, tallied := codec.Coder{Encoding: true}, codec.Coder{Encoding: true}
	(&Death{Redriven: true}).Code(&death)
	(&vhostRow{Tallies: []sessionTally{{300, 301, 302, true}}}).code(&tallied)
	golden.Check(t, "testdata/repairs.golden", fmt.Sprintf("death %x\nvhost %x\n", death.Buf, tallied.Buf))
}

func TestBatchesOfAnnotationsLookAsTheirFormatSays(t *testing.T) {
	m := New(1)
	m.header.Level = entry.Level
	m.bounds.unpacked = 0
	v := newVhost(vhostRow{Vhost: 300})
	for i, key := range []string{"key.a", "key.b"} {
		annotationTable{}.lay(m, v, uint64(301+2*i), 1, sideData{annotations: &annotation.Data{Key: key, Priority: 7}})
	}
	m.settleRows()
	var now strings.Builder
	m.Checkpoint(func(key, value []byte) { fmt.Fprintf(&now, "key %x row %x\n", key, value) }, nil)
	golden.Check(t, "testdata/annotations.golden", now.String())
}

func TestPendingKeysLookAsTheirFormatSays(t *testing.T) {
	c := codec.Coder{Encoding: true}
	(&pending{Key: &pendingKey{keyRow{"digest", 300, []uint64{301}, true}, 302, "x", annotation.Data{Key: "k"}}}).code(&c)
	traced := codec.Coder{Encoding: true}
	(&pending{Trace: &pendingTrace{"context", []byte("head")}}).code(&traced)
	golden.Check(t, "testdata/keys.golden", fmt.Sprintf("pending %x\ntraced %x\n", c.Buf, traced.Buf))
}

func TestAttemptsLookAsTheirFormatSays(t *testing.T) {
	begun := []entry.Attempt{{Tag: 300, QoS: 2, Retain: true, Identifiers: []uint32{301}}}
	row, state := codec.Coder{Encoding: true}, codec.Coder{Encoding: true}
	(&handshakesRow{attemptsRow: attemptsRow{Begun: begun, Epoch: 302, Unsent: []uint64{303}, UnsentFrom: 304}}).code(&row)
	(&SubscriberState{NextTag: 302, Begun: begun, Unsent: []uint64{303}, ReportPending: true}).Code(&state)
	golden.Check(t, "testdata/attempts.golden", fmt.Sprintf("handshakes %x\nsubscriber state %x\n", row.Buf, state.Buf))
}

func TestLeasesLookAsTheirFormatSays(t *testing.T) {
	var now strings.Builder
	x := new(transcript)
	for i, field := range fieldsOf(row(x), "") {
		sample(field.value, i, true)
		c := codec.Coder{Encoding: true}
		x.codeLease(&c)
		if x.Leased {
			fmt.Fprintf(&now, "lease up to %s %x\n", field.name, c.Buf)
		}
	}
	c := codec.Coder{Encoding: true}
	(&channelRow{Void: []voidTags{{300, 301, true}}}).codeTail(&c)
	closed := codec.Coder{Encoding: true}
	(&channelRow{exactChannel: exactChannel{Closed: true}}).codeTail(&closed)
	kept := codec.Coder{Encoding: true}
	(&channelRow{exactChannel: exactChannel{KeptParts: 300}}).codeTail(&kept)
	spoilt := codec.Coder{Encoding: true}
	(&channelRow{exactChannel: exactChannel{Spoilt: true}}).codeTail(&spoilt)
	fmt.Fprintf(&now, "void tags %x\nclosed %x\nkept pieces %x\nspoilt %x\n", c.Buf, closed.Buf, kept.Buf, spoilt.Buf)
	golden.Check(t, "testdata/leases.golden", now.String())
}

func TestDelaysOfTheBrokerLookAsTheirFormatSays(t *testing.T) {
	var now strings.Builder
	for _, row := range []codable{
		&headerRow{WatchesStalls: true, Unchecked: 300, StallEnded: 301},
		&vhostRow{vhostDelays: vhostDelays{300, 301, 302, 303, 304, 305, 306, true, 307, 308}},
		&sessionRow{ExcusedLag: 303, sessionDelays: sessionDelays{300, 301, 302}},
		&queueRow{queueDelays: queueDelays{300, 301, &queueSlack{302, 303, 304, 305, 306, 307, 0, restoredBacklog{}}}},
		&windowRow{Extension: 300, Excused: 301},
	} {
		c := codec.Coder{Encoding: true}
		row.code(&c)
		fmt.Fprintf(&now, "%T %x\n", row, c.Buf)
	}
	golden.Check(t, "testdata/timers.golden", now.String())
}

func TestPositionsLookAsTheirFormatSays(t *testing.T) {
	var now strings.Builder
	chosen, ofSession := &position{}, &position{}
	for i, x := range fieldsOf(reflect.ValueOf(&ofSession.Row).Elem(), "") {
		sample(x.value, i, true)
	}
	chosen.Row = ofSession.Row
	chosen.Reader = positions.Reader{}
	for _, o := range []object{chosen, ofSession, &consumer{consumerRow: consumerRow{Position: 300}}} {
		c := codec.Coder{Encoding: true}
		o.code(&c)
		fmt.Fprintf(&now, "key %x row %x\n", o.key(nil), c.Buf)
	}
	golden.Check(t, "testdata/positions.golden", now.String())
}

// The golden file has one stored row per table, with a distinct value in each field, under the
// store's format version.
func TestRowsLookAsTheirFormatSays(t *testing.T) {
	var now strings.Builder
	seen := map[byte]bool{}
	populated(t).each(func(o object) {
		table := o.key(nil)[0]
		if seen[table] {
			return
		}
		seen[table] = true
		o = blank(o)
		fields := slices.DeleteFunc(fieldsOf(row(o), ""), func(x rowField) bool {
			if strings.HasSuffix(x.name, ".EarlierFailures") || strings.HasPrefix(x.name, ".Releases.") ||
				strings.HasSuffix(x.name, ".Redriven") {
				x.value.SetZero() // TestDeliveryCountsLookAsTheirFormatSays and TestRepairsLookAsTheirFormatSays cover them
				return true
			}
			return strings.HasPrefix(x.name, ".Pending.Key.") || strings.HasPrefix(x.name, ".Pending.Trace.") ||
				strings.HasPrefix(x.name, ".Tallies.") || (table == byte(tableDeferred) && slices.Contains(taskFields, x.name))
		})
		if v, ok := o.(*vhost); ok {
			v.Tallies = nil // TestRepairsLookAsTheirFormatSays covers them
		}
		if h, ok := o.(*channel); ok {
			h.Pending[0].Key = nil   // TestPendingKeysLookAsTheirFormatSays covers it
			h.Pending[0].Trace = nil // likewise
			h.Void = nil             // TestLeasesLookAsTheirFormatSays covers it
			h.Closed = false         // likewise
			h.KeptParts = 0          // likewise
			h.Spoilt = false         // likewise
			fields = slices.DeleteFunc(fields, func(x rowField) bool {
				return strings.HasPrefix(x.name, ".Void.") || x.name == ".Closed" || x.name == ".KeptParts" || x.name == ".Spoilt"
			})
		}
		if x, ok := o.(*transcript); ok {
			x.Reached = ""
			x.Dormant = nil // TestLeasesLookAsTheirFormatSays covers both, and the lease
			fields = fields[:slices.IndexFunc(fields, func(x rowField) bool { return x.name == ".Leased" })]
		}
		if k, ok := o.(*handshakes); ok {
			k.attemptsRow = attemptsRow{} // TestAttemptsLookAsTheirFormatSays covers it
			fields = fields[:slices.IndexFunc(fields, func(x rowField) bool { return x.name == ".Begun.Tag" })]
		}
		if c, ok := o.(*consumer); ok {
			c.Position = positions.None // TestPositionsLookAsTheirFormatSays covers it
			fields = slices.DeleteFunc(fields, func(x rowField) bool { return x.name == ".Position" })
		}
		if x, ok := o.(*deferredCommand); ok {
			x.Parts = nil // TestTasksLookAsTheirFormatSays covers them
		}
		for i, x := range fields {
			if table == byte(tableHeader) && x.name == ".Timeout" {
				fields[i].name = headerTimeout
			}
			if table == byte(tableSession) && x.name == ".Owner" {
				fields[i].name = sessionOwner
			}
			if table == byte(tableQueue) && x.name == ".Created" {
				fields[i].name = queueCreated
			}
		}
		slices.SortStableFunc(fields, func(a, b rowField) int { return slices.Index(tails, a.name) - slices.Index(tails, b.name) })
		print := func() {
			c := codec.Coder{Encoding: true}
			o.code(&c)
			fmt.Fprintf(&now, "table %d key %x row %x\n", table, o.key(nil), c.Buf)
		}
		for _, odd := range []bool{true, false} {
			for i, x := range fields {
				if slices.Contains(tails, x.name) {
					x.value.SetZero()
				} else {
					sample(x.value, i, odd == (i%2 == 1))
				}
			}
			print()
		}
		for i, x := range fields {
			if slices.Contains(tails, x.name) {
				sample(x.value, i, true)
				print()
			}
		}
	})
	chunk := func(t codec.Table, code func(*codec.Coder)) {
		c := codec.Coder{Encoding: true}
		owner := codec.ChunkOwner{300, 301, 302}
		n := uint64(1)
		owner.Code(&c, &n)
		code(&c)
		fmt.Fprintf(&now, "table %d key %x row %x\n", t, owner.Key(nil, t), c.Buf)
	}
	ref := ready.Ref{Number: 303, Loc: 304, Size: 305, Flags: 306}
	chunk(tableReady, func(c *codec.Coder) { c.Ref(&ref) })
	chunk(tableFlight, func(c *codec.Coder) { c.Flight(&ledger.Record{Ref: ref, Queue: 307, Consumer: 308}) })
	chunk(tableNotes, func(c *codec.Coder) { c.Note(&ready.Note{Number: 303, Expires: 304, Body: 305}) })
	chunk(tableNotes, func(c *codec.Coder) {
		notes := []ready.Note{{Number: 303, Membership: ready.Membership{Group: 304, Turn: 305}}}
		c.Note(&notes[0])
		c.Memberships(notes)
	})
	fmt.Fprintf(&now, "fingerprint of nothing %x\n", EmptyFingerprint())
	golden.Check(t, "testdata/rows.golden", now.String())
}

// blank returns an empty object of the same table as o.
func blank(o object) object {
	if r, ok := o.(*systemRow); ok {
		return &systemRow{row: reflect.New(reflect.TypeOf(r.row).Elem()).Interface().(system.Row)}
	}
	return reflect.New(reflect.TypeOf(o).Elem()).Interface().(object)
}

// sample sets a field to a value derived from its index i.
func sample(v reflect.Value, i int, yes bool) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(yes)
	case reflect.String:
		v.SetString(fmt.Sprint("text", i))
	case reflect.Int64:
		v.SetInt(int64(300 + i))
	case reflect.Uint8:
		v.SetUint(uint64(1 + i))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(300 + i))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		sample(v.Index(0), i, yes)
	default:
		panic("a row has a field of kind " + v.Kind().String())
	}
}
