package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// searchRetained lists the messages that match a filter, in portions of limit. It reads the topics
// that the state machine does not have, as the admin API does.
func searchRetained(t *testing.T, d *coretest.Driver, filter string, limit int) (list []core.RetainedInfo) {
	search := core.RetainedSearch{Vhost: "/", Exchange: "amq.topic", Filter: filter}
	for more := true; more; more = search.From != "" {
		portion, ok := d.Machine.Retained(search, limit)
		if !ok || len(portion.Messages) > limit {
			t.Fatalf("a portion of %d is %+v, %t", limit, portion, ok)
		}
		for _, x := range portion.Messages {
			if r := new(message.Record); x.Topic == "" && message.ParseRecord(d.Content(x.Loc, x.Size), r) == nil {
				if x.Topic = core.TopicOf(r); !search.Matches(x.Topic) {
					continue
				}
			}
			list = append(list, x)
		}
		search.From = portion.Next
	}
	return list
}

// wantSearches compares random searches with the model, and deletes some of their results.
func (w *topicWorld) wantSearches(n int) {
	for i := range n {
		filter := w.name(true, "+", "+", "#")
		if i == 0 {
			filter = ""
		}
		var got, want []string
		for name := range w.retained {
			if filter == "" || standardMatches(filter, name) {
				want = append(want, name)
			}
		}
		for _, x := range searchRetained(w.t, w.d, filter, 1+w.r.IntN(5)) {
			got = append(got, x.Topic)
			if w.exact() && w.r.IntN(20) == 0 {
				w.d.Batch(1, deletionOf(x))
				delete(w.retained, x.Topic)
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) || retainedCount(w.d) != len(w.retained) {
			w.t.Fatalf("%q finds %q among %d, want %q among %d", filter, got, retainedCount(w.d), want, len(w.retained))
		}
	}
}

func TestRetainedMessagesAreFoundAndDeletedByTheirTopicsThroughoutAnUpgrade(t *testing.T) {
	for seed := range uint64(3) {
		w := newTopicWorld(t, seed, feature.ExactTopics.Level()-1)
		for range 80 {
			w.publish(w.name(true))
		}
		w.wantSearches(100)
		w.d.Control(&entry.LevelRaise{Level: entry.Level})
		for w.wantSearches(50); w.readTopics(10); {
			w.wantSearches(50)
		}
		for range 80 {
			w.publish(w.name(true))
		}
		w.wantSearches(100)
	}
}

func TestADeletionSparesAReplacementAndTellsNoSubscriber(t *testing.T) {
	w := newTopicWorld(t, 1, entry.Level)
	w.d.Batch(1, retainTopic("a", "old"), &entry.Subscribe{Ref: firstSubscriber, Subscription: subscriptionOf("#")})
	old := deletionOf(searchRetained(t, w.d, "a", 1)[0])
	w.d.Batch(1, retainTopic("a", "new"))
	current := deletionOf(searchRetained(t, w.d, "a", 1)[0])
	for i, cmd := range []entry.Command{old, current, current} {
		if effects := w.d.Batch(1, cmd); len(effects) != 1 || effects[0].Messages != uint32(i%2) {
			t.Errorf("deletion %d has the effects %s", i, formatted(effects))
		}
	}
}

func TestNoOtherTextPassesForTheExchangeOfARetainedMessage(t *testing.T) {
	w := newTopicWorld(t, 1, entry.Level)
	w.d.Batch(1, retainTopic("a\nb", "x"))
	version := searchRetained(t, w.d, "", 1)[0].Version
	for exchange, name := range map[string]string{"amq.topic\na": "b", "\xffamq.topic": "a\nb"} {
		found, _ := w.d.Machine.Retained(core.RetainedSearch{Vhost: "/", Exchange: exchange}, 9)
		w.d.Batch(1, &entry.RetainedDelete{Ref: ref, Exchange: exchange, Topic: name, Version: version})
		if len(found.Messages) > 0 || retainedCount(w.d) != 1 {
			t.Errorf("the exchange %q has found %+v, and left %d", exchange, found.Messages, retainedCount(w.d))
		}
	}
}
