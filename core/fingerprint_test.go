package core

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/internal/system"
	"github.com/understudy-mq/understudy/core/message"
)

// populated makes a machine that has one of everything.
func populated(t *testing.T) *Machine {
	m := New(1)
	ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	record := append(message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q"), BodySize: 1}), 'x')
	index, seq := uint64(0), uint64(0)
	now := int64(1000)
	apply := func(node, incarnation, seq uint64, cmds ...entry.Command) {
		index++
		var b []byte
		for _, c := range cmds {
			b = entry.Append(b, c)
		}
		data := entry.AppendBatch(entry.AppendHeader(nil, now), node, incarnation, seq, b)
		if err := m.Apply(index, data, &Effects{}); err != nil {
			t.Fatal(err)
		}
	}
	apply(0, 0, 0, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"}, &entry.ClusterInit{ID: "c"},
		&entry.VhostPut{ID: "v", Name: "/", Groups: 2}, &entry.VhostPut{ID: "w", Name: "gone"}, &entry.VhostBury{ID: "w"},
		&entry.Parameter{Vhost: "v", Name: ParameterProtected, Value: "true"},
		&entry.LeaderUp{Node: 1, Term: 2}, &entry.UserPut{Name: "u", Tags: "management"},
		&entry.PermissionSet{User: "u", Vhost: "/"}, &entry.TopicPermissionSet{User: "u", Vhost: "/", Exchange: "x"})
	apply(0, 0, 0, &entry.PolicySet{Vhost: "/", Name: "p", Pattern: "^none$", ApplyTo: "queues"})
	for _, cmd := range []entry.Command{
		&entry.Attach{Vhost: "/", User: "u", Key: "k", Connection: "c", Expiry: 60},
		&entry.ChannelOpen{Ref: ref},
		&entry.ChannelOpen{Ref: entry.Ref{Session: 1, Epoch: 1, Channel: 2}},
		&entry.QueueDeclare{Ref: ref, Name: "q", Exclusive: true},
		&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: "amq.topic", Destination: "q", Key: "k"}},
		&entry.TxSelect{Ref: entry.Ref{Session: 1, Epoch: 1, Channel: 2}},
		&entry.ExchangeDeclare{
			Ref:       ref,
			Name:      "late",
			Type:      "x-delayed-message",
			Arguments: message.AppendTable(nil, message.Table{{Key: "x-delayed-type", Value: "topic"}}),
		},
		&entry.Publish{Ref: ref, Record: delayedRecord()},
		&entry.Qos{Ref: ref, Prefetch: 1},
		&entry.Consume{Ref: ref, Queue: "q", Tag: "ct"},
		&entry.Publish{Ref: ref, Record: record},
		&entry.Fragment{Ref: ref, Piece: []byte("one")},
		&entry.Publish{Ref: ref, Fragmented: true, Record: record},
		&entry.Fragment{Ref: ref, Piece: []byte("two")},
		&entry.QueueDeclare{Ref: ref, Name: "dead", Arguments: message.AppendTable(nil, message.Table{
			{Key: "x-max-length", Value: int32(0)},
			{Key: "x-dead-letter-exchange", Value: ""},
			{Key: "x-dead-letter-routing-key", Value: "q"},
		})},
		&entry.Publish{
			Ref: ref,
			Record: append(message.AppendRecord(nil, &message.Record{
				Form:       message.FormAMQP091,
				RoutingKey: []byte("dead"),
				BodySize:   1,
			}), 'x'),
		},
		&entry.QueueDeclare{Ref: ref, Name: "amq.gen-1", Exclusive: true, Generated: true},
		&entry.Publish{Ref: ref, Record: record, DedupID: []byte("id")},
		&entry.Publish{Ref: ref, Record: record, Publisher: []byte("p"), Sequence: 1},
		&entry.Modify{
			Settle:  entry.Settle{Ref: ref, Outcome: entry.Released, First: 1, Last: 1},
			Remarks: message.AppendTable(nil, message.Table{{Key: "x-said", Value: "no"}}),
		},
		&entry.Attach{Vhost: "/", User: "u", Key: "other", Expiry: 60},
		&entry.ChannelOpen{Ref: entry.Ref{Session: 2, Epoch: 1, Channel: 1}},
		&entry.Qos{Ref: entry.Ref{Session: 2, Epoch: 1, Channel: 1}, Prefetch: 1},
		&entry.Attach{Vhost: "/", User: "u", Key: "other", Expiry: 60},
	} {
		seq++
		apply(1, 1, seq, cmd)
	}
	apply(0, 0, 0, &entry.LevelRaise{Level: entry.Level}, &entry.VhostParameter{
		Vhost:     "/",
		Component: "shovel",
		Name:      "s",
		Value:     "{}",
		User:      "u",
	})
	seq++
	apply(1, 1, seq, &entry.Publish{Ref: ref, Record: record, Trace: []byte("trace")})
	apply(0, 0, 0, &entry.LevelRaise{Level: 2})
	seq++
	apply(1, 1, seq, &entry.QueueDeclare{Ref: ref, Name: "s", Durable: true, Arguments: message.AppendTable(nil, message.Table{
		{Key: settings.ArgumentQueueType, Value: settings.TypeStream}, {Key: settings.ArgumentSegment, Value: int32(1)}})})
	for range 2 {
		seq++
		apply(1, 1, seq, &entry.Publish{
			Ref: ref,
			Record: append(message.AppendRecord(nil, &message.Record{
				Form:       message.FormAMQP091,
				RoutingKey: []byte("s"),
				BodySize:   1,
			}), 'x'),
		})
		now += 1000 // a small stream segment stays open for at least a second
	}
	apply(0, 0, 0, &entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: "f", Name: "f"}, Fragments: entry.FragmentsIn(1, 2)})
	m.budget.free, m.budget.burst = 0, stepsPerMicro // has the last command deferred
	apply(0, 0, 0, &entry.VhostCreate{ID: "busy", Name: "busy"}, &entry.PolicySet{Vhost: "busy", Name: "p", ApplyTo: "all"},
		&entry.PolicyDelete{Vhost: "busy", Name: "p"})
	m.budget = ourBudget
	m.storeKey(m.vhosts[0], storedKeyRow{Cache: 1, Number: 2, Expires: 9000, Digest: "digest"})
	m.settleRows()
	subscriber := entry.Ref{Session: 3, Epoch: 1, Channel: entry.ChannelReliable}
	apply(0, 0, 0, &entry.VhostCreate{ID: "topics", Name: "topics"})
	apply(1, 1, seq+1, &entry.Attach{Vhost: "topics", Key: entry.SubscriberPrefix + "c", Expiry: 60},
		&entry.SubscriberOpen{Ref: subscriber, Will: record}, &entry.Publish{
			Ref:     subscriber,
			Record:  record,
			Retain:  true,
			Receipt: 1 << 16,
		},
		&entry.Subscribe{Ref: subscriber, Subscription: entry.Subscription{Name: "n", Exchange: "amq.topic", Queue: "own", Key: "#"}})
	exact := entry.Ref{Session: 4, Epoch: 1, Channel: 1}
	attach := &entry.AttachExact{Attempt: 1}
	attach.Attach = entry.Attach{Vhost: "topics", Key: entry.ExactPrefix + "e", Expiry: 60}
	apply(1, 1, seq+2, attach, &entry.ChannelOpen{Ref: exact}, &entry.Publish{Ref: exact, Record: record, Mandatory: true})
	return m
}

func delayedRecord() []byte {
	p := message.Properties{Set: message.PropHeaders, Headers: message.AppendTable(nil, message.Table{{Key: "x-delay", Value: int32(9)}})}
	return message.AppendRecord(nil, &message.Record{
		Form:       message.FormAMQP091,
		Exchange:   []byte("late"),
		Properties: message.AppendProperties(nil, &p),
	})
}

// derived lists the fields outside rows that need not be in the fingerprint, each with its reason.
var derived = map[string]string{
	"groupWide.config":  "by field",
	"View.agenda":       "by field",
	"Machine.current":   "by field",
	"Machine.scratch":   "by field",
	"View.groupWide":    "by field",
	"current.context":   "by field",
	"context.groupWide": "the view's",
	"Machine.View":      "by field",

	"session.transcript":         "the object itself is a row",
	"transcript.session":         "by id",
	"transcript.pages":           "the objects themselves are rows",
	"transcript.bytes":           "sum over the pages",
	"transcript.bodies":          "sum over the pages",
	"transcript.open":            "of the entry at hand",
	"transcript.unsealedEffects": "of the entry at hand",
	"transcript.unsealedBytes":   "of the entry at hand",
	"context.unsealed":           "of the entry at hand",
	"page.bodies":                "sum over the contents",
	"pageRow.Contents.Loc":       "a location is local knowledge",

	"vhost.topics":               "the objects themselves are rows",
	"session.subscriber":         "the objects themselves are rows",
	"queue.scans":                "index of the subscriptions",
	"storedMessage.vhost":        "by number",
	"storedMessage.timer":        "from the row",
	"storedMessageRow.Loc":       "a location is local knowledge",
	"storedMessageRow.Parts.Loc": "a location is local knowledge",

	"queue.chosen":                "found among the vhost's policies by the names in the row, or by their patterns",
	"exchange.chosen":             "likewise",
	"vhost.ranking":               "the policies in another order",
	"vhost.operatorRanking":       "the policies in another order",
	"vhost.change":                "made of the first deferred command",
	"vhost.deferred":              "the keys of lines",
	"vhost.lines":                 "the objects themselves are rows",
	"vhost.pulls":                 "the object itself is a row",
	"vhost.pulledBelow":           "from the row",
	"pulls.outgoing":              "index of the delayed",
	"pulls.stocked":               "index of the queues",
	"pullsRow.OwnTimes":           "no command reads it",
	"pullsRow.PulledTimes":        "no command reads it",
	"pullsRow.Peers.Parts.Loc":    "a location is local knowledge",
	"queue.pulled":                "count over the lanes",
	"queue.inTransit":             "count over the delayed",
	"queue.bindingsWithArguments": "count over the bindings",
	"queue.reportBindings":        "count over the bindings",
	"queue.stockedAt":             "place in a list without order",
	"vhost.fragment":              "the place of the group in the row",
	"vhost.journal":               "cache that no command reads",
	"current.standIn":             "of the command at hand",
	"vhost.unbinding":             "cache of the order of bindings",
	"vhost.argumentBytes":         "counted from the queues",
	"deferredCommand.vhost":       "pointer to what the row names",
	"deferredCommand.deferredRow": "the row",
	"deferredRow.Parts.Loc":       "local knowledge",
	"deferredRow.Loc":             "local knowledge",
	"policy.ofVhost":              "matched from the rows",
	"channel.byTag":               "index of the consumers",
	"channel.resentTimes":         "index of Resent",
	"channel.gathered":            "summary of Pending and Settled",
	"config.budget":               "constant",
	"session.holdings":            "counts over the channels",
	"vhost.held":                  "list of the deferred commands with Held",
	"vhost.overstays":             "sum over the queues",
	"deferredCommand.decoded":     "parsed from Command",
	"vhost.timerHolds":            "count over the deferred commands",
	"vhost.timers":                "each object says when it is due",
	"vhost.delays":                "each object says when it is due",
	"vhost.returns":               "each object says when it is due",
	"context.ceded":               "of the command at hand",
	"agenda.behind":               "the vhosts that have deferred commands",
	"agenda.busy":                 "the latest of the vhosts' Busy",
	"groupWide.work":              "counters of this process",
	"context.steps":               "of the command at hand",
	"context.deliveries":          "of the command at hand",
	"current.payer":               "of the command at hand",
	"current.wary":                "of the entry at hand",
	"current.resumed":             "of the command at hand",
	"current.unfinished":          "of the command at hand",
	"current.letters":             "of the entry at hand",
	"vhost.sieve":                 "counts of vhost.traced",
	"vhost.traced":                "index of the machine's",
	"traced.vhost":                "by number",
	"View.traced":                 "the objects themselves are rows",
	"current.replayed":            "of the entry at hand",
	"current.cause":               "of the command at hand",
	"current.multiple":            "of the command at hand",

	"vhost.keys":                   "the objects themselves are rows",
	"storedKey.cache":              "by id",
	"storedKey.timer":              "from the row and the cache",
	"vhost.sharing":                "memory",
	"vhost.settings":               "memory",
	"vhost.ready":                  "sum over the queues",
	"vhost.unacked":                "sum over the queues",
	"vhost.detached":               "count over the sessions",
	"vhost.counted":                "counters",
	"vhost.deadLettered":           "counters",
	"queue.counters":               "counters",
	"exchange.counters":            "counters",
	"session.counted":              "counters",
	"vhost.defaultExchange":        "counters",
	"vhost.sizes":                  "sums over the messages",
	"vhost.delayedAt":              "count over the delayed messages",
	"vhost.delayedRestored":        "count over the delayed messages",
	"vhost.delayedTotal":           "count over the delayed messages",
	"queue.kind":                   "made from the name and the arguments",
	"channel.publishes":            "counters",
	"vhost.header":                 "the machine's",
	"vhost.reached":                "counters of the machine, which no result depends on",
	"vhost.router":                 "made from exchanges, queues and bindings",
	"vhost.exchanges":              "the objects themselves are rows",
	"vhost.exchange":               "index of exchanges",
	"vhost.queues":                 "the objects themselves are rows",
	"vhost.queue":                  "index of queues",
	"vhost.queueByName":            "index of queues",
	"vhost.consumer":               "index of consumers",
	"vhost.bindings":               "the objects themselves are rows",
	"vhost.binding":                "index of bindings",
	"vhost.contents":               "the objects themselves are rows",
	"vhost.lastQueue":              "cache of an index",
	"vhost.lastConsumer":           "cache of an index",
	"vhost.lastExchange":           "cache of an index",
	"exchange.from":                "from bindings",
	"exchange.to":                  "from bindings",
	"binding.identity":             "the row's key, from its fields",
	"binding.source":               "by name",
	"binding.queue":                "by name",
	"binding.exchange":             "by name",
	"binding.at":                   "place in a list without order",
	"binding.atFrom":               "place in a list without order",
	"binding.atTo":                 "place in a list without order",
	"queue.vhost":                  "by number",
	"queue.set":                    "from the arguments",
	"queue.stream":                 "the object itself is a row",
	"current.kept":                 "of the entry at hand",
	"streamState.streamRow":        "a row",
	"closedSegment.segmentRow":     "a row",
	"streamState.queue":            "by number",
	"streamState.timer":            "from all else: the stream says when it is due",
	"streamState.closed":           "the objects themselves are rows",
	"streamState.positions":        "the objects themselves are rows",
	"streamState.lingering":        "from the positions' rows",
	"streamState.named":            "from the consumers' rows",
	"streamState.bytes":            "sum over the segments",
	"streamState.count":            "sum over the segments",
	"vhost.loops":                  "for the operator only: no command reads it",
	"View.shortExpiries":           "for the operator only: no command reads it",
	"View.conflicts":               "for the operator only: no command reads it",
	"session.conflict":             "for the operator only: no command reads it",
	"View.basisFloor":              "for previews only: no command reads it",
	"View.queuesChangedAt":         "for previews only: no command reads it",
	"exchange.changedAt":           "for previews only: no command reads it",
	"binding.changedAt":            "for previews only: no command reads it",
	"Machine.loading":              "empty once the state is loaded",
	"View.looping":                 "for the operator only: no command reads it",
	"exchange.owners":              "from bindings",
	"queue.heldBack":               "for listings only: no command reads it",
	"delayed.overBudget":           "for listings only: no command reads it",
	"streamState.readers":          "counted from the consumers",
	"streamState.entry":            "tells the entry at hand from others",
	"queue.ready":                  "each reference is hashed by itself: TestEachFieldOfAReferenceCounts",
	"queue.notes":                  "each note is hashed by itself: TestEachFieldOfANoteCounts",
	"queue.groups":                 "from the notes, the deliveries and the delayed messages",
	"vhost.groupSources":           "count over the queues",
	"queue.plain":                  "from the arguments",
	"queue.trims":                  "from the arguments",
	"queue.timer":                  "from all else: the queue says when it is due",
	"queue.bodies":                 "sum over the lanes",
	"queueRow.Firsts":              "from the lanes, when the row is encoded",
	"vhost.rejecting":              "count over the queues",
	"vhost.delayed":                "the objects themselves are rows",
	"vhost.unread":                 "index of the delayed",
	"vhost.replies":                "count over the queues",
	"vhost.stranded":               "count over the delayed messages",
	"vhost.pausedQueues":           "index of the queues",
	"vhost.toRead":                 "count over the delayed",
	"queue.unread":                 "count over the delayed",
	"scratch.unread":               "scratch",
	"scratch.noHeaders":            "a method",
	"vhost.delaying":               "count over the exchanges",
	"queue.delayed":                "index of the vhost's",
	"delayed.timer":                "from the row",
	"delayed.vhost":                "by number",
	"delayed.atQueue":              "place in a list without order",
	"delayedRow.Loc":               "a location is local knowledge",
	"delayedRow.Parts.Loc":         "a location is local knowledge",
	"contentRow.Parts.Loc":         "a location is local knowledge",
	"channelRow.Parts.Loc":         "a location is local knowledge",
	"channelRow.Pending.Loc":       "a location is local knowledge",
	"channelRow.Pending.Parts.Loc": "a location is local knowledge",
	"channel.timer":                "from all else: the channel says when it is due",
	"vhost.policies":               "the objects themselves are rows",
	"vhost.parameters":             "the objects themselves are rows",
	"policy.parsed":                "from the row",
	"exchange.configured":          "says only that the router knows",
	"vhost.streams":                "count over the queues",
	"vhost.deadLettering":          "count over the queues",
	"vhost.namedReaders":           "count over the consumers",
	"vhost.byHeaders":              "count over the bindings",
	"vhost.annotations":            "the objects themselves are rows",
	"vhost.remarks":                "the objects themselves are rows",
	"remarks.at":                   "place in a list without order",
	"current.horizon":              "of the timer at hand",
	"current.notBefore":            "of the command at hand",
	"annotations.vhost":            "found by its number",
	"annotations.at":               "place in a list without order",
	"current.cascade":              "of the command at hand",
	"scratch.deadLetterRoutes":     "scratch",
	"agenda.draining":              "deleted vhosts and those with remains",
	"current.clearLeft":            "of the entry at hand",
	"vhostRow.Remains":             "from the remains, when the row is encoded",
	"vhost.pendingPurges":          "in the row, and each reference is hashed by itself",
	"vhost.drained":                "local knowledge about the store",
	"agenda.timers":                "each object says when it is due",
	"current.dueLeft":              "of the entry at hand",
	"context.commands":             "of this process",
	"vhost.fresh":                  "of the command at hand",
	"vhost.freshIn":                "of the command at hand",
	"agenda.returns":               "each object says when it is due",
	"queue.bytes":                  "sum over the list",
	"queue.flying":                 "sum over the channels' ledgers",
	"queue.consumers":              "the objects themselves are rows",
	"queue.first":                  "the ring, from the consumers' turns",
	"queue.last":                   "the ring, from the consumers' turns",
	"queue.exclusive":              "from consumers",
	"queue.bindings":               "from bindings",
	"vhost.sessions":               "index of the sessions",
	"vhost.clients":                "index of sessions",
	"vhost.taps":                   "count over the bindings",
	"vhost.reporting":              "count over the sessions",
	"vhost.migrating":              "count over the sessions",
	"current.actor":                "of the command at hand",
	"vhost.reportQueues":           "index of the queues",
	"vhost.ignoring":               "index of the queues and exchanges",
	"vhost.noLocal":                "count over the queues",
	"vhost.byKey":                  "index of sessions",
	"vhost.detachedOf":             "count over the sessions",
	"vhost.kept":                   "count over the sessions",
	"vhost.keptOf":                 "count over the sessions",
	"vhost.namesakes":              "index of sessions",
	"vhost.namedOf":                "count over the sessions",
	"session.windows":              "the objects themselves are rows",
	"session.publishers":           "the objects themselves are rows",
	"window.session":               "by id",
	"window.timer":                 "from the row and the session",
	"View.dedup":                   "from the windows",
	"View.hashing":                 "scratch",
	"session.timer":                "from all else: the session says when it is due",
	"session.generated":            "from the queues' makers",
	"View.counts":                  "of this process",
	"queue.waiting":                "false between commands",
	"queueRow.First":               "from the list, when the row is encoded",
	"consumer.queue":               "by id",
	"consumer.channel":             "by session and number",
	"consumer.owing":               "false between commands",
	"context.owing":                "empty between commands",
	"consumer.next":                "the ring, from turns",
	"consumer.previous":            "the ring, from turns",
	"session.vhost":                "by number",
	"session.channels":             "the objects themselves are rows",
	"session.exclusive":            "from the queues' owners",
	"session.lastUsed":             "cache of an index",
	"session.lastEffect":           "of the effects at hand only",
	"channel.session":              "by id",
	"channel.flight":               "each record is hashed by itself: TestEachFieldOfAReferenceCounts",
	"channel.consumers":            "from consumers",
	"content.at":                   "place in a list without order",
	"local.localRow":               "local facts are no part of the fingerprint",
	"View.link":                    "local facts",
	"current.fence":                "of the entry at hand",
	"context.relaxed":              "of the entry at hand",
	"current.replaying":            "of the entry at hand",
	"current.muted":                "the same everywhere",
	"current.nowhere":              "of the entry at hand",
	"config.sides":                 "which tables there are",
	"config.group":                 "which machine this is",
	"config.reads":                 "which version this is",
	"config.bounds":                "the same everywhere",
	"groupWide.header":             "a row",
	"View.local":                   "local facts",
	"View.nodes":                   "rows",
	"View.vhosts":                  "rows",
	"View.vhost":                   "index of vhosts",
	"View.sessions":                "rows",
	"View.session":                 "index of sessions",
	"config.observer":              "set only for a search of the message history",
	"config.skip":                  "set by the node",
	"current.opened":               "of the entry at hand",
	"current.commandAt":            "of the entry at hand",
	"View.lastUsed":                "cache of an index",
	"context.queuePool":            "spare memory",
	"context.tagPool":              "spare memory",
	"groupWide.live":               "local knowledge",
	"View.systemTables":            "rows",
	"View.systemRows":              "rows",
	"groupWide.fingerprint":        "itself",
	"context.touched":              "empty between entries",
	"Machine.dirty":                "local knowledge about the store",
	"Machine.dirtyMessages":        "local knowledge about the store",
	"View.coder":                   "scratch",
	"View.index":                   "of the entry at hand",
	"current.data":                 "of the entry at hand",
	"context.fx":                   "of the entry at hand",
	"current.batch":                "of the entry at hand",
	"context.waiting":              "empty between commands",
	"context.doomed":               "empty between commands",
	"scratch.publish":              "scratch",
	"scratch.settle":               "scratch",
	"scratch.written":              "scratch",
	"scratch.laterRoutes":          "scratch",
}

// change sets a field to a different value.
func change(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(v.Uint() + 1)
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	default:
		panic(fmt.Sprintf("a row has a field of kind %s", v.Kind()))
	}
}

// rowField is a replicated field of a row, of a nested struct, or of the first element of a list.
type rowField struct {
	name  string
	value reflect.Value
}

// fieldsOf lists a struct's fields recursively. It leaves each list of structs with a non-zero
// element.
func fieldsOf(r reflect.Value, name string) []rowField {
	var list []rowField
	for i := range r.NumField() {
		f, within := r.Type().Field(i), pointedAt(r.Field(i))
		part := name + "." + f.Name
		if f.Anonymous {
			part = name
		}
		if within.Kind() == reflect.Slice && within.Type().Elem().Kind() == reflect.Struct {
			if within.Len() == 0 {
				within.Set(reflect.MakeSlice(within.Type(), 1, 1))
				for _, x := range fieldsOf(within.Index(0), part) {
					change(x.value)
				}
			}
			within = within.Index(0)
		}
		if within.Kind() == reflect.Struct {
			list = append(list, fieldsOf(within, part)...)
			continue
		}
		list = append(list, rowField{part, within})
	}
	return list
}

// pointedAt dereferences a pointer, and allocates its target first if it is nil.
func pointedAt(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem().Set(reflect.New(v.Type().Elem()))
	}
	return reflect.Indirect(v)
}

// row returns an object's replicated fields.
func row(o object) reflect.Value {
	if r, ok := o.(*systemRow); ok {
		return reflect.ValueOf(r.row).Elem()
	}
	v := reflect.ValueOf(o).Elem()
	for i := range v.NumField() {
		if strings.HasSuffix(v.Type().Field(i).Name, "Row") {
			return v.Field(i)
		}
	}
	panic(fmt.Sprintf("%T has no row", o))
}

// unused reports whether a field is not encoded because its channel was never parked.
func unused(o object, name string) bool {
	h, ok := o.(*channel)
	field, _, _ := strings.Cut(strings.TrimPrefix(name, "channelRow."), ".")
	_, after := reflect.TypeFor[again]().FieldByName(field)
	return ok && !h.Resumed && ((after && field != "Resumed") || name == "channelRow.Runs.Epoch")
}

func TestFingerprintChangesWithAnyReplicatedField(t *testing.T) {
	m := populated(t)
	seen := map[string]bool{}
	m.each(func(o object) {
		r := row(o)
		seen[r.Type().Name()] = true
		fields := fieldsOf(r, r.Type().Name())
		before := m.Recompute()
		for _, x := range fields {
			name, f := x.name, x.value
			old := reflect.New(f.Type()).Elem()
			old.Set(f)
			change(f)
			list := name[:strings.LastIndex(name, ".")]
			wants := derived[name] == "" && derived[list] == "" && !o.state().local && !unused(o, name)
			if changed := m.Recompute() != before; changed != wants {
				t.Errorf("%s: fingerprint changed %v, want %v", name, changed, wants)
			}
			f.Set(old)
		}
	})
	if len(seen) != 37 {
		t.Errorf("only %d kinds of rows were there: %v", len(seen), seen)
	}
}

func TestEveryFieldIsReplicatedOrHasAReasonNotToBe(t *testing.T) {
	for _, x := range []any{
		header{},
		local{},
		link{},
		node{},
		vhost{},
		exchange{},
		binding{},
		queue{},
		consumer{},
		session{},
		channel{},
		content{},
		annotations{},
		remarks{},
		traced{},
		policy{},
		delayed{},
		deferredCommand{},
		pulls{},
		streamState{},
		closedSegment{},
		storedKey{},
		storedMessage{},
		subscription{},
		handshakes{},
		window{},
		transcript{},
		page{},
		publisher{},
		Machine{},
		View{},
		groupWide{},
		context{},
		config{},
		agenda{},
		current{},
		scratch{},
	} {
		typ := reflect.TypeOf(x)
		for i := range typ.NumField() {
			f := typ.Field(i)
			if f.Name == "meta" || f.Name == typ.Name()+"Row" || derived[typ.Name()+"."+f.Name] != "" {
				continue
			}
			t.Errorf("%s.%s is neither in a row nor known to be derived", typ.Name(), f.Name)
		}
	}
}

func TestEachFieldOfAReferenceCounts(t *testing.T) {
	q := &queue{queueRow: queueRow{Vhost: 1, ID: 1}}
	other := &queue{queueRow: queueRow{Vhost: 2, ID: 1}}
	third := &queue{queueRow: queueRow{Vhost: 1, ID: 2}}
	r := ready.Ref{Number: 1, Loc: 1, Size: 1, Flags: 1}
	hashes := map[uint64]string{}
	note := func(hash uint64, what string) {
		if was, ok := hashes[hash]; ok {
			t.Errorf("%s hashes as %s", what, was)
		}
		hashes[hash] = what
	}
	note(readyHash(q, &r), "a ready message")
	note(readyHash(other, &r), "vhost")
	note(readyHash(third, &r), "queue")
	note(readyHash(q, &ready.Ref{Number: 2, Size: 1, Flags: 1}), "number")
	note(readyHash(q, &ready.Ref{Number: 1, Size: 2, Flags: 1}), "size")
	note(readyHash(q, &ready.Ref{Number: 1, Size: 1, Flags: 2}), "flags")
	if readyHash(q, &ready.Ref{Number: 1, Loc: 2, Size: 1, Flags: 1}) != readyHash(q, &r) {
		t.Error("a location counts, which is local knowledge")
	}
	h := &channel{channelRow: channelRow{Session: 1, Number: 1}}
	d := ledger.Record{Ref: r, Queue: 1, Consumer: 1}
	change := func(f func(*ledger.Record)) *ledger.Record {
		c := d
		f(&c)
		return &c
	}
	note(flightHash(h, 1, &d), "a delivery")
	note(flightHash(h, 2, &d), "tag")
	note(flightHash(&channel{channelRow: channelRow{Session: 2, Number: 1}}, 1, &d), "session")
	note(flightHash(&channel{channelRow: channelRow{Session: 1, Number: 2}}, 1, &d), "channel")
	note(flightHash(h, 1, change(func(r *ledger.Record) { r.Number = 2 })), "delivery's number")
	note(flightHash(h, 1, change(func(r *ledger.Record) { r.Size = 2 })), "delivery's size")
	note(flightHash(h, 1, change(func(r *ledger.Record) { r.Flags = 2 })), "delivery's flags")
	note(flightHash(h, 1, change(func(r *ledger.Record) { r.Queue = 2 })), "delivery's queue")
	note(flightHash(h, 1, change(func(r *ledger.Record) { r.Consumer = 2 })), "delivery's consumer")
	if flightHash(h, 1, change(func(r *ledger.Record) { r.Loc = 2 })) != flightHash(h, 1, &d) {
		t.Error("a location counts, which is local knowledge")
	}
}

func TestEachFieldOfANoteCounts(t *testing.T) {
	q := &queue{queueRow: queueRow{Vhost: 1, ID: 1}}
	other := &queue{queueRow: queueRow{Vhost: 1, ID: 2}}
	hashes := map[uint64]bool{noteHash(other, &ready.Note{Number: 1, Expires: 1, Body: 1}): true}
	for _, x := range []ready.Note{
		{Number: 1, Expires: 1, Body: 1},
		{Number: 2, Expires: 1, Body: 1},
		{Number: 1, Expires: 2, Body: 1},
		{Number: 1, Expires: 1, Body: 2},
		{Number: 1, Expires: 1, Body: 1, Membership: ready.Membership{Group: 1}},
		{Number: 1, Expires: 1, Body: 1, Membership: ready.Membership{Turn: 1}},
	} {
		if h := noteHash(q, &x); hashes[h] {
			t.Errorf("%v hashes as another", x)
		} else {
			hashes[h] = true
		}
	}
}

func TestEveryFieldOfARowSurvivesTheStore(t *testing.T) {
	code := func(row reflect.Value, c *codec.Coder) {
		if r, ok := row.Interface().(system.Row); ok {
			r.Code(c)
		} else {
			row.Interface().(interface{ code(*codec.Coder) }).code(c)
		}
	}
	populated(t).each(func(o object) {
		r := row(o)
		for _, f := range fieldsOf(r, r.Type().Name()) {
			if f.value.IsZero() { // turns on the flags that enable optional fields
				change(f.value)
			}
		}
		wrote := reflect.NewAt(r.Type(), r.Addr().UnsafePointer())
		c := codec.Coder{Encoding: true}
		code(wrote, &c)
		read := reflect.New(r.Type())
		back := codec.Coder{Buf: c.Buf}
		code(read, &back)
		if back.Err != nil || len(back.Buf) > 0 || !reflect.DeepEqual(read.Interface(), wrote.Interface()) {
			t.Errorf("%s came back as %+v, want %+v (%v)", r.Type(), read, wrote, back.Err)
		}
	})
}

func TestDamagedRowsAreRefused(t *testing.T) {
	m := populated(t)
	rows := map[string][]byte{}
	m.Checkpoint(func(k, v []byte) { rows[string(k)] = append([]byte(nil), v...) }, func([]byte) {})
	for k, v := range rows {
		for kept := range len(v) {
			if err := New(1).Load([]byte(k), v[:kept]); err == nil && codec.Table(k[0]) > tableVhost {
				t.Errorf("row %x was taken without its last %d bytes", k, len(v)-kept)
			}
		}
	}
	if err := New(1).Load([]byte{200}, nil); err == nil {
		t.Error("a row of an unknown table was taken")
	}
	if err := New(1).Load(nil, nil); err == nil {
		t.Error("a row without a key was taken")
	}
}
