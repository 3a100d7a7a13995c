package timeline

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func recordOf(id, exchange, key string) []byte {
	properties := message.AppendProperties(nil, &message.Properties{Set: message.PropMessageID, MessageID: id})
	return message.AppendRecord(nil, &message.Record{
		Form: message.FormAMQP091, Exchange: []byte(exchange), RoutingKey: []byte(key), Properties: properties,
	})
}

// plant returns a log in which an MQTT sensor and a shop publish, and the MQTT client "alarm" then
// loses its session. The queue "brief" exists only for a moment.
func plant(t *testing.T) *Spool {
	file, err := vfs.NewMem().Create("spool", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	s := NewSpool(file)
	alarm := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	sensor := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	shop := entry.Ref{Session: 3, Epoch: 1, Channel: 1}
	for i, commands := range [][]entry.Command{
		{&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"}},
		{&entry.Attach{Vhost: "/", User: "devices", Key: entry.SubscriberPrefix + "alarm"}, &entry.ChannelOpen{Ref: alarm}},
		{&entry.Attach{Vhost: "/", User: "devices", Key: entry.SubscriberPrefix + "sensor"}, &entry.ChannelOpen{Ref: sensor}},
		{&entry.Attach{Vhost: "/", User: "shop"}, &entry.ChannelOpen{Ref: shop}},
		{&entry.QueueDeclare{Ref: shop, Name: "a/b", Durable: true}},
		{&entry.QueueDeclare{Ref: shop, Name: "brief", Durable: true}, &entry.QueueDelete{Ref: shop, Name: "brief"}},
		{&entry.QueueDeclare{Ref: alarm, Name: "doors", Exclusive: true}},
		{&entry.QueueBind{Binding: entry.Binding{Ref: alarm, Destination: "doors", Source: "amq.topic", Key: "plant.*.door"}}},
		{&entry.Publish{Ref: sensor, Record: recordOf("a", "amq.topic", "plant.3.door")}},
		{&entry.Publish{Ref: sensor, Record: recordOf("b", "amq.topic", "plant.3.heat")}},
		{&entry.Publish{Ref: shop, Record: recordOf("c", "amq.topic", "plant.4.door")}},
		{&entry.Publish{Ref: shop, Record: recordOf("d", "", "a/b")}},
		{&entry.End{Ref: alarm}},
	} {
		b := entry.Batch{Node: 1, Incarnation: uint64(min(i, 1)), Seq: uint64(i)}
		for _, c := range commands {
			b.Commands = entry.Append(b.Commands, c)
		}
		if err := s.AddEntry(1, uint64(i+2), coretest.Entry(int64(i+1)*1000, b)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func findIn(t *testing.T, s *Spool, q api.MessageSearch) (Result, error) {
	return s.Find(t.Context(), Request{Vhost: "/", MessageSearch: q}, time.Unix(0, 0), time.Unix(100, 0))
}

func TestASearchUsesTheTermsOfEachProtocol(t *testing.T) {
	s := plant(t)
	for q, want := range map[api.MessageSearch]string{
		{Topic: "plant/3/door"}:                                "a",
		{Topic: "plant/+/door"}:                                "ac",
		{Topic: "#"}:                                           "abc",
		{Exchange: "amq.default"}:                              "d",
		{Exchange: "amq.topic", Publisher: "shop"}:             "c",
		{Publisher: "devices"}:                                 "ab",
		{Publisher: "sensor", Queue: "doors"}:                  "a",
		{Publisher: "shop", Outcome: "deleted"}:                "c",
		{Publisher: "shop", Outcome: "deleted", Since: 12_500}: "c",
		{ClientID: "alarm"}:                                    "ac",
		{ClientID: "sensor"}:                                   "ab",
		{ClientID: "sensor", Outcome: "unroutable"}:            "b",
		{ClientID: "alarm", Outcome: "deleted"}:                "ac",
		{Address: "/queues/a%2Fb"}:                             "d",
		{Address: "/amq/queue/doors"}:                          "ac",
		{Address: "/topic/plant.3.heat"}:                       "b",
		{Address: "/exchange/amq.topic"}:                       "abc",
		{Address: "/exchanges/amq.topic/plant.4.door"}:         "c",
		{Queue: "brief"}:                                       "",
		{Queue: "a/b", ID: "none"}:                             "",
	} {
		r, err := findIn(t, s, q)
		got := ""
		for _, m := range r.Messages {
			got += m.ID
		}
		if err != nil || got != want || !r.Complete {
			t.Errorf("%+v finds %q with the gaps %q, want %q: %v", q, got, r.Gaps, want, err)
		}
	}
}

func TestASearchInWrongTermsIsExplained(t *testing.T) {
	s := plant(t)
	for q, want := range map[api.MessageSearch]string{
		{RoutingKey: "plant/3/door"}:          "'plant.3.door'",
		{RoutingKey: "/queue/doors"}:          "as an address",
		{RoutingKey: "plant.*.door"}:          "wildcards",
		{Topic: "plant/#/door"}:               "no valid filter",
		{Address: "/queue/"}:                  "is none of",
		{Address: "/queue/doors", Queue: "q"}: "another queue",
	} {
		if r, err := findIn(t, s, q); !strings.Contains(fmt.Sprint(r.Hint, err), want) {
			t.Errorf("%+v has the hint %q and the error %v, want %q", q, r.Hint, err, want)
		}
	}
	if _, err := findIn(t, s, api.MessageSearch{Queue: "dors"}); !errors.As(err, new(api.NotFound)) {
		t.Errorf("a queue that never existed gives %v", err)
	}
}

func TestEveryCommandWithARecordIsUnpacked(t *testing.T) {
	record := recordOf("needle", "", "q")
	for _, c := range []entry.Command{
		&entry.Publish{Record: record},
		&entry.SubscriberOpen{Will: record},
		&entry.PullAccept{Record: record},
		&entry.CopyContent{Content: record},
		&entry.RestorePart{Items: record},
	} {
		b := entry.Batch{Node: 1, Commands: entry.Append(entry.Append(entry.Append(nil, &entry.Settle{}), c), &entry.Tick{})}
		own := coretest.Entry(1000, b)
		for _, data := range [][]byte{own, entry.AppendReplay(nil, &entry.Replay{Source: "primary", Inner: own})} {
			var offsets []int
			u := unpacker{visit: func(c *carried) {
				if j := (job{MessageSearch: api.MessageSearch{ID: "needle"}}); j.mayWant(c) && len(appendKeys(nil, c)) == 1 {
					offsets = append(offsets, c.offset)
				}
			}}
			u.unpack(data)
			if len(offsets) != 1 || offsets[0] != bytes.Index(data, record) {
				t.Errorf("%T: the record is found at %v", c, offsets)
			}
		}
	}
}

func TestAMessageHasTheSameOriginAtAStandby(t *testing.T) {
	record := recordOf("a", "", "q")
	own := coretest.Entry(1000, entry.Batch{Node: 1, Commands: entry.Append(nil, &entry.Publish{Record: record})})
	copied := entry.AppendReplay(nil, &entry.Replay{Source: "primary", Position: entry.Position{Index: 5}, Inner: own})
	origin := func(index uint64, data []byte) ref {
		p := pass{job: &job{Group: 1}, index: index, data: data}
		return p.origin(message.NewLoc(index, bytes.Index(data, record)))
	}
	if atPrimary, atStandby := origin(5, own), origin(9, copied); atPrimary != atStandby {
		t.Errorf("the origin is %s at the primary, and %s at the standby", atPrimary, atStandby)
	}
}

func TestAFilterHasItsKeysAndFewOthersUnlessItIsDamaged(t *testing.T) {
	const count = 20_000
	keyAt := func(i int) key { return keyOf(fmt.Appendf(nil, "order-%d", i)) }
	var keys []key
	for i := range count {
		keys = append(keys, keyAt(i))
	}
	filter := encodeFilter(keys)
	others := 0
	for i := range 2 * count {
		has, err := filterHas(bytes.NewReader(filter), int64(len(filter)), keyAt(i))
		if err != nil || (i < count && !has) {
			t.Fatalf("key %d is missing: %v", i, err)
		}
		if i >= count && has {
			others++
		}
	}
	if others > count/1000 {
		t.Errorf("the filter has %d of %d other keys", others, count)
	}
	for _, damaged := range [][]byte{nil, filter[:len(filter)/2], make([]byte, len(filter))} {
		if has, err := filterHas(bytes.NewReader(damaged), int64(len(damaged)), keys[0]); !has || err == nil {
			t.Errorf("a damaged filter of %d bytes excludes a key", len(damaged))
		}
	}
}
