package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// firstSubscriber is the first session that attachSubscribers creates.
var firstSubscriber = anonymous

func attachSubscriber(id string) entry.Command {
	return &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + id, Expiry: 60}
}

// attachSubscribers opens n subscriber sessions with retained wills.
func attachSubscribers(x *tenant, n int) {
	x.each(2*n, func(i int) entry.Command {
		if i%2 == 0 {
			return attachSubscriber(nth(i))
		}
		own := entry.Ref{Session: uint64(2 + i/2), Epoch: 1}
		return &entry.SubscriberOpen{Ref: own, Will: coretest.Record("amq.topic", nth(i), nil, "gone"), WillRetain: true}
	})
}

var filterOfKey = strings.NewReplacer(".", "/", "*", "+").Replace

func subscribeTo(key string) entry.Command {
	sub := entry.Subscription{Name: filterOfKey(key), Exchange: "amq.topic", Queue: "own", Key: key, NoLocal: true}
	return &entry.Subscribe{Ref: firstSubscriber, Subscription: sub, Prefetch: 1 << 30}
}

// longTopic is the start of routing keys that are expensive to match.
var longTopic = strings.Repeat("a.", 120)

func retainMany(x *tenant, n int) {
	attachSubscribers(x, 1)
	p := message.Properties{Set: message.PropExpiration, Expiration: "1000000"}
	x.each(n, func(i int) entry.Command {
		return &entry.Publish{Ref: firstSubscriber, Retain: true, Record: coretest.RecordWith(&p, "amq.topic", longTopic+nth(i), "x")}
	})
}

var retainedPopulation = population{"retained messages", 1_000_000, 20_000, retainMany, []event{
	client("none matches", subscribeTo("*."+longTopic)), client("all match", subscribeTo("#")), after("expired", 2_000_000), vhostDeleted,
	{"deleted by an operator", deleteRetained},
}}

// deleteRetained deletes all retained messages, in the portions that the admin API uses.
func deleteRetained(x *tenant) {
	search := core.RetainedSearch{Vhost: "/", Exchange: "amq.topic"}
	for more := true; more; more = search.From != "" {
		portion, _ := x.m.Retained(search, 256)
		x.each(len(portion.Messages), func(i int) entry.Command { return deletionOf(portion.Messages[i]) })
		search.From = portion.Next
	}
}

func deletionOf(x core.RetainedInfo) *entry.RetainedDelete {
	return &entry.RetainedDelete{Ref: ref, Exchange: "amq.topic", Topic: x.Topic, Version: x.Version}
}

var willPopulation = population{"wills", 200_000, 15_000, attachSubscribers, []event{nodeDown, failover, vhostDeleted}}

var subscriptionPopulation = population{"subscriptions of a session", 10_000, 10_000, func(x *tenant, n int) {
	attachSubscribers(x, 1)
	x.each(n, func(i int) entry.Command { return subscribeTo(longTopic[:80] + nth(i)) })
}, []event{
	client("ended", &entry.End{Ref: firstSubscriber}),
	{"resumed", func(x *tenant) {
		x.do(attachSubscriber(nth(0)))
		x.do(&entry.SubscriberOpen{Ref: entry.Ref{Session: 2, Epoch: 2}})
	}},
	client("own publish", &entry.Publish{Ref: firstSubscriber, Record: coretest.Record("amq.topic", longTopic[:80]+nth(0), nil, "x")}),
}}

func TestRetainedMessagesEnterAQueueOnlyAsFastAsItDrains(t *testing.T) {
	const n = 3000
	x := newTenant(t, entry.Level)
	retainMany(x, n)
	slow := subscribeTo("#").(*entry.Subscribe)
	slow.Prefetch = 100
	for x.do(slow); x.ready("own") > 0; x.do(&entry.Settle{Ref: firstSubscriber, Multiple: true}) {
		if x.ready("own") > 1024 {
			t.Fatalf("%d messages are ready", x.ready("own"))
		}
	}
	if got := x.effects[core.EffectDelivered]; got != n {
		t.Errorf("%d of %d retained messages were delivered", got, n)
	}
}

func TestAtTheLimitOfRetainedMessagesOnlyNewTopicsAreRefused(t *testing.T) {
	x := newTenantOf(t, core.NewNarrow(1), entry.Level)
	retainMany(x, 4)
	retain := func(i int, body string) entry.Command {
		return &entry.Publish{Ref: firstSubscriber, Retain: true, Record: coretest.Record("amq.topic", longTopic+nth(i), nil, body)}
	}
	x.do(retain(0, "replaced"), retain(1, ""), retain(9, "new"), subscribeTo("#"))
	if x.effects[core.EffectNacked] != 1 || x.effects[core.EffectDelivered] != 3 || x.m.Work().Limits.Retained.Count != 1 {
		t.Errorf("the effects are %v, and the limit's report is %+v", x.effects, x.m.Work().Limits.Retained)
	}
}
