package node

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

var (
	testNames   = groups.NewListing("test-names", (*core.View).QueueNames)
	testPadding = groups.NewQuery("test-padding", func(_ *core.View, bytes int) []byte { return make([]byte, bytes) })
)

func TestQueriesReadARemoteGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		full := start(t, settings(t, 1))
		ready(t, full)
		proxy := joinWithoutReplicas(t, full, 2)
		ctx := t.Context()
		set := proxy.groups
		group := nodetest.VhostOf(t, full, "/").Group
		h, err := dial(t, proxy).Channel()
		if err != nil {
			t.Fatal(err)
		}
		var want, got []string
		for i := range 20 {
			name := "q \"é" + strconv.Itoa(i)
			want = append(want, name)
			if _, err := h.QueueDeclare(name, true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			if q, err := groups.Queue.Ask(ctx, set, group, groups.Object{Vhost: "/", Name: name}); err != nil || q.Value.Name != name {
				t.Fatalf("right after the declaration of %q: %+v, %v", name, q, err)
			}
		}
		if err := testNames.Each(ctx, set, group, "/", 3, func(part []string) { got = append(got, part...) }); err != nil ||
			!slices.Equal(got, want) {
			t.Errorf("the listing has %q, %v; want %q", got, err, want)
		}
		eventually(t, "bulletins carry the level", func() bool { return set.Known(group) && set.Level(group) == entry.Level })
		if remote, local := set.Link(group), full.groups.Link(group); remote != local {
			t.Errorf("the link state is %+v, want %+v", remote, local)
		}

		if answers, failed := testPadding.AskEach(ctx, set, set.Data(), 16<<20); len(answers) != len(set.Data()) || len(failed) > 0 {
			t.Errorf("%d answers that do not fit into one response, and the errors %v", len(answers), failed)
		}
		if _, err := testPadding.Ask(ctx, set, group, 31<<20); !errors.Is(err, groups.ErrUnavailable) ||
			!strings.Contains(err.Error(), "exceeds") {
			t.Errorf("a result that is too large: %v", err)
		}
		if _, err := groups.Link.Ask(ctx, set, 99, struct{}{}); !errors.Is(err, groups.ErrUnavailable) {
			t.Errorf("an unknown group: %v", err)
		}
	})
}

// A replica that is behind must not answer, or a client would miss its own declaration.
func TestAQuerySkipsDeadReplicasAndThoseThatAreBehind(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := three(t)
		proxy := joinWithoutReplicas(t, nodes[0], 4)
		group := nodetest.VhostOf(t, nodes[0], "/").Group
		has := func(queue string) (bool, error) {
			q, err := groups.Queue.Ask(t.Context(), proxy.groups, group, groups.Object{Vhost: "/", Name: queue})
			return q.OK, err
		}
		nodetest.Stop(t, nodes[2])
		eventually(t, "the queue is declared", func() bool {
			status, _ := nodetest.Request(t, proxy, "guest:guest", "PUT", "/api/queues/%2F/q", `{}`)
			return status < 300
		})
		last := proxy.groups.Status(group).Leader
		if last != 1 && last != 2 {
			t.Fatalf("the leader is node %d", last)
		}
		nodetest.Stop(t, nodes[2-last])
		eventually(t, "a replica without a quorum answers", func() bool {
			there, _ := has("q")
			return there
		})

		nodetest.Stop(t, nodes[last-1])
		behind := start(t, nodes[2].cfg)
		eventually(t, "the replica that is behind refuses", func() bool {
			_, err := has("q")
			if err == nil {
				t.Fatalf("%s has answered without the queue's entry", behind.Name())
			}
			return strings.Contains(err.Error(), "catching up")
		})
	})
}
