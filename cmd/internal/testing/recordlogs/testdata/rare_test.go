package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// These logs reach the charges of steps that the tests of 0.5.0 leave out, most of which are 0 for
// short names and lists. They use that release's test helpers, and only have to produce entries.

const rareCount = 40

var rareText = strings.Repeat("k", 130)

func rarePublishes(x *tenant) {
	x.each(rareCount, func(int) entry.Command { return publishTo("", nth(0), table("a", "b")) })
}

func readRareStream(r entry.Ref) []entry.Command {
	return []entry.Command{
		&entry.QueueDeclare{Ref: r, Name: "stream", Durable: true, Arguments: table("x-queue-type", "stream")},
		&entry.Qos{Ref: r, Prefetch: 1},
		&entry.Consume{Ref: r, Queue: "stream", Tag: "reader", Arguments: table("x-stream-offset", "first")},
	}
}

var rareLogs = []func(x *tenant){
	func(x *tenant) { // the end of a stream reader with arguments, in a session that keeps its position
		keeping := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
		x.do(&entry.Attach{Vhost: "/", Key: "keeping", Expiry: 60, KeepOnClose: true}, &entry.ChannelOpen{Ref: keeping})
		x.do(readRareStream(keeping)...)
		x.do(&entry.ChannelClose{Ref: keeping})
	},
	func(x *tenant) { // long keys, in routing and in policies
		x.control(&entry.PolicySet{Vhost: "/", Name: "p", Pattern: "k+$", ApplyTo: "all", Definition: table("max-length", int32(9))})
		x.do(&entry.QueueDeclare{Ref: ref, Name: rareText})
		for i, arguments := range [][]byte{nil, table("hash-header", rareText)} {
			x.do(&entry.ExchangeDeclare{Ref: ref, Name: nth(i), Type: "x-consistent-hash", Arguments: arguments})
		}
		for _, exchange := range []string{"amq.direct", "amq.headers", nth(0), nth(1)} {
			x.do(bindTo(exchange, rareText, "1", table("a", "b")), bindTo(exchange, rareText, "2", nil))
			x.do(publishTo(exchange, rareText, table(rareText, rareText, "CC", copyKeys(1, rareText))))
			x.do(&entry.QueueUnbind{Binding: entry.Binding{Ref: ref, Source: exchange, Destination: rareText, Key: "2"}})
		}
	},
	func(x *tenant) { // a publish to queues with large arguments
		x.fanOut(3, table("x-note", strings.Repeat(rareText, 10)))
		x.do(publishTo("amq.fanout", "", nil))
	},
	func(x *tenant) { // a publish to many queues with groups
		x.fanOut(2*rareCount, table(groupKey, "routing-key"))
		x.do(publishTo("amq.fanout", "", nil))
	},
	func(x *tenant) { // consumers of groups with different priorities
		x.queues(1, table(groupKey, "routing-key"))
		x.each(3, func(i int) entry.Command {
			return &entry.Consume{Ref: ref, Queue: nth(0), Tag: nth(i), Arguments: table("x-priority", int32(min(i, 1)))}
		})
		x.do(publishTo("", nth(0), nil))
	},
	func(x *tenant) { // server-named queues that end with their session
		x.queues(2, nil)
		x.each(3, func(i int) entry.Command {
			arguments := table("x-session-name", rareText+nth(i))
			return &entry.QueueDeclare{Ref: ref, Name: "amq.gen-" + nth(i), Generated: true, Exclusive: true, Arguments: arguments}
		})
		x.do(&entry.Detach{Ref: ref})
		x.wait(100_000)
	},
	func(x *tenant) { // many report queues
		x.each(rareCount, func(i int) entry.Command { return &entry.ExchangeDeclare{Ref: ref, Name: nth(i), Type: "direct"} })
		x.queues(rareCount, nil)
		x.each(rareCount, func(i int) entry.Command { return bindTo("amq.rabbitmq.event", nth(i), "#", nil) })
		x.do(&entry.QueueDelete{Ref: ref, Name: nth(0)})
	},
	func(x *tenant) { // interleaved redeliveries to two consumers
		consume := func(r entry.Ref) {
			x.each(2, func(i int) entry.Command { return &entry.Consume{Ref: r, Queue: nth(i), Tag: nth(i)} })
		}
		x.queues(2, nil)
		consume(ref)
		for i := range rareCount {
			x.do(publishTo("", nth(i%2), nil))
		}
		again := entry.Ref{Session: 1, Epoch: 2, Channel: 1}
		x.do(&entry.Detach{Ref: ref}, &entry.Attach{Vhost: "/", Key: "k", Expiry: 60}, &entry.ChannelOpen{Ref: again})
		consume(again)
	},
	func(x *tenant) { // one message that many queues have released
		x.each(rareCount/2, func(i int) entry.Command {
			return &entry.QueueDeclare{Ref: ref, Name: nth(i), Durable: true, Arguments: table("x-queue-type", "quorum")}
		})
		x.each(rareCount/2, func(i int) entry.Command { return bindTo("amq.fanout", nth(i), "", nil) })
		x.do(publishTo("amq.fanout", "", nil))
		x.each(rareCount/2, func(i int) entry.Command { return &entry.Get{Ref: ref, Queue: nth(i)} })
		x.do(&entry.Settle{Ref: ref, Outcome: entry.Released, First: 1, Last: rareCount / 2})
	},
	func(x *tenant) { // the deletion of a queue with many consumers, and many deliveries that can expire
		x.queues(2, table("x-message-ttl", int32(60_000)))
		x.each(rareCount, func(i int) entry.Command { return &entry.Consume{Ref: ref, Queue: nth(2 * i / rareCount), Tag: nth(i)} })
		for range 3 {
			rarePublishes(x)
		}
		x.do(&entry.QueueDelete{Ref: ref, Name: nth(0)})
	},
	func(x *tenant) { // many dead letters that must be read
		x.queues(1, table("x-message-ttl", int32(5), "x-dead-letter-exchange", "amq.headers"))
		x.do(&entry.QueueDeclare{Ref: ref, Name: "dead"}, bindTo("amq.headers", "dead", "", table("a", "b")))
		rarePublishes(x)
		x.wait(10)
	},
	func(x *tenant) { // expiry in two vhosts at once
		x.control(&entry.VhostCreate{ID: "other", Name: "other"})
		other := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
		x.do(&entry.Attach{Vhost: "other"}, &entry.ChannelOpen{Ref: other})
		for _, r := range []entry.Ref{ref, other} {
			x.each(rareCount, func(i int) entry.Command {
				return &entry.QueueDeclare{Ref: r, Name: nth(i), Arguments: table("x-expires", int32(1000))}
			})
		}
		x.wait(10_000)
	},
	func(x *tenant) { // a transaction that grows until its keys and annotations exceed the work limit
		x.fanOut(1, table("x-message-deduplication", true, "x-dead-letter-exchange", "amq.direct"))
		x.do(&entry.TxSelect{Ref: ref})
		for i := range rareCount {
			x.do(publishTo("amq.fanout", rareText, table("x-deduplication-header", nth(i), "CC", copyKeys(5, rareText))))
		}
	},
	func(x *tenant) { // many attempts and handshakes of a subscriber
		subscribe := deviceSubscribes(0, "t", false)
		subscribe.Prefetch = rareCount
		x.do(attachSubscriber("a"), &entry.SubscriberOpen{Ref: device(0)}, subscribe)
		x.each(rareCount, func(int) entry.Command { return publishTo("amq.topic", "t", nil) })
		x.each(rareCount, func(i int) entry.Command {
			return &entry.SubscriberSent{Ref: device(0), Begun: []entry.Attempt{{Tag: uint64(rareCount - i), QoS: 2}}}
		})
		x.each(rareCount, func(i int) entry.Command {
			return &entry.Handshake{Ref: device(0), Step: entry.DeliveryReceived, ID: uint16(i + 1), Tag: uint64(i + 1)}
		})
	},
	func(x *tenant) { // topics that share the key of a message which was retained before an upgrade
		x.do(attachSubscriber("a"), &entry.SubscriberOpen{Ref: device(0)})
		for _, name := range []string{"a.b.c", "a/b.c", "a.b/c"} {
			x.do(&entry.Publish{Ref: device(0), Retain: true, Record: topicRecord(name, "x")})
			x.control(&entry.LevelRaise{Level: entry.Level})
		}
	},
}

func TestRareCharges(t *testing.T) {
	for _, write := range rareLogs {
		for level := uint8(4); level <= entry.Level; level++ {
			write(newTenant(t, level))
			write(newTenantOf(t, core.NewFanningOut(1), level))
		}
	}
}
