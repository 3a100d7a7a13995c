package core_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
)

var subscriberStorms = coretest.NewWalks("subscriber", "./core -run TestSubscribersMeetEverythingElse", 3000, 300)

// The random commands of TestEverythingTogether also reach the subscriber sessions and their
// queues, while the vhost moves repeatedly.
func TestSubscribersMeetEverythingElse(t *testing.T) {
	moved := map[string]bool{}
	subscriberStorms.Run(func(seed uint64, operations int) {
		x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: subscriberStorms, calm: calm{off: true}}
		x.d = coretest.NewOf(x, pick(x, core.New, core.NewThrifty, core.NewNarrow, core.NewSliced(600, 10)))
		x.d.Audit = (*core.Machine).Audit
		x.storm(0)
		r := &relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}
		for range operations {
			switch {
			case x.coin(100):
				r.number++
				for _, line := range x.relocate(r) {
					moved[strings.Fields(line)[0]] = true
				}
			case x.coin(2):
				x.step()
			default:
				x.subscriberStep()
			}
		}
		changePlaces(x.d)
	})
	for _, kind := range []string{"subscription", "handshakes", "storedMessageRow"} {
		if subscriberStorms.Operations() >= 3000 && !moved["[*core."+kind] {
			t.Errorf("no move had a %s", kind)
		}
	}
}

func (x *storm) subscriberStep() {
	all := slices.DeleteFunc(x.sessions(true), func(s core.SessionInfo) bool { return !strings.HasPrefix(s.Key, entry.SubscriberPrefix) })
	if len(all) == 0 || x.coin(10) {
		attach := &entry.AttachWill{WillBytes: pick(x, uint32(0), 0, 30)}
		attach.Attach = entry.Attach{
			Vhost:       pick(x, "/", "/", "/", "w"),
			User:        pick(x, "u", "u", "u", "v"),
			Key:         entry.SubscriberPrefix + pick(x, "a", "b", "c"),
			Expiry:      pick(x, uint32(0), 5, 3600, 3600),
			Expect:      pick(x, entry.ExpectAny, entry.ExpectAny, entry.ExpectNew),
			KeepOnClose: true,
		}
		x.entry(uint64(1+x.one(2)), attach)
		return
	}
	if x.coin(100) {
		limit := func(n int) uint64 { return uint64(x.one(n) * x.one(2)) }
		x.control(&entry.Quotas{
			ParkedSessions: limit(3), Wills: limit(3), WillBytes: limit(99), Retained: limit(4), RetainedBytes: limit(99),
		})
	}
	s := pick(x, all...)
	ref := entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: entry.ChannelReliable}
	switch look, failed := core.LookAt(x.d.Machine, s.ID, ref.Channel); {
	case failed:
		x.entry(s.Node, &entry.Abandoned{Ref: ref}, &entry.Detach{Ref: ref})
	case !look.There || look.Dead:
		will := pick(x, x.publishTo(ref), x.publishTopic(ref), &entry.Publish{})
		x.entry(s.Node, &entry.SubscriberOpen{
			Ref:        ref,
			Will:       will.Record,
			WillTrace:  will.Trace,
			WillRetain: x.coin(2),
			WillDelay:  uint32(x.one(3)),
		})
	default:
		x.entry(s.Node, slices.Concat(x.subscriberCommands(ref, s.Key, &look), x.subscriberCommands(ref, s.Key, &look))...)
	}
}

func (x *storm) publishTopic(ref entry.Ref) *entry.Publish {
	var p message.Properties
	if x.coin(4) {
		p = message.Properties{Set: message.PropExpiration, Expiration: pick(x, "0", "40", "9000")}
	}
	body := pick(x, "", x.fresh("body "), x.fresh("body "), x.fresh("body "))
	record := coretest.RecordWith(&p, "amq.topic", pick(x, "a", "a.b", "a.c", "a.b.c", "b", "$a"), body)
	if x.coin(4) {
		record = topicRecord(pick(x, "a.b", "a/b.c"), body)
	}
	return &entry.Publish{
		Ref:     ref,
		Record:  record,
		Retain:  !x.coin(3),
		Receipt: pick(x, 0, entry.NewReceipt(uint16(1+x.one(3)), uint16(x.one(2)))),
	}
}

func (x *storm) subscriberCommands(ref entry.Ref, client string, look *core.ChannelLook) []entry.Command {
	filter := pick(x, "#", "a/+", "a/#", "a/b", "a.b", "+")
	key := topic.Key(filter)
	sub := entry.Subscription{
		Name:       filter,
		Exchange:   pick(x, "amq.topic", "amq.topic", x.exchange()),
		Key:        key,
		BestEffort: x.coin(3),
		NoLocal:    x.coin(3),
	}
	if sub.Queue = fmt.Sprint("q", client, sub.BestEffort); x.coin(8) {
		sub.Queue = x.queue()
	}
	if x.coin(4) {
		sub = entry.Subscription{Name: "$share/g/" + filter, Exchange: sub.Exchange, Queue: "q shared " + key, Key: key, Shared: true}
		if x.coin(2) {
			sub.SetSizeLimit(uint64(x.one(300)))
		}
	}
	if found, _ := x.d.Machine.Retained(core.RetainedSearch{Vhost: "/", Exchange: "amq.topic"}, 9); len(found.Messages) > 0 && x.coin(20) {
		deletion := deletionOf(pick(x, found.Messages...))
		deletion.Ref = ref
		return []entry.Command{deletion}
	}
	switch x.one(10) {
	case 0, 1, 2:
		arguments := x.fields(2, x.field("x-max-length", i32(0, 1, 2)...), x.field("x-dead-letter-exchange", "amq.fanout"))
		return []entry.Command{
			&entry.Subscribe{Ref: ref, Subscription: sub, Retained: entry.SendRetained(x.one(3)), Prefetch: 1, Arguments: arguments},
		}
	case 3:
		return []entry.Command{&entry.Unsubscribe{Ref: ref, Name: sub.Name}}
	case 4, 5:
		return []entry.Command{
			&entry.SubscriberSent{Ref: ref, Begun: []entry.Attempt{{Tag: x.anyTag(look), QoS: 2}}, UnsentFrom: uint64(x.one(2))},
			&entry.Handshake{Ref: ref, Step: entry.HandshakeStep(x.one(4)), ID: uint16(1 + x.one(3)), Tag: x.anyTag(look)},
		}
	case 6:
		return []entry.Command{
			&entry.SetProtocol{Ref: ref, Protocol: entry.Protocol(x.one(int(entry.Protocols) + 1))},
			&entry.SubscriberSlow{Ref: ref, Slow: ref.Epoch%2 == 1},
			&entry.SubscriberUpdate{Ref: ref, CancelWill: x.coin(4), SetExpiry: x.coin(4), Expiry: pick(x, uint32(0), 600)},
		}
	}
	p := x.publishTopic(ref)
	if p.Fragmented = x.coin(4); p.Fragmented {
		return []entry.Command{&entry.Fragment{Ref: ref, Piece: []byte(x.fresh("piece"))}, p}
	}
	return []entry.Command{p}
}
