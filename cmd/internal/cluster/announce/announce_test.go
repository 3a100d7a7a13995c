package announce

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestBoundQueuesGetOneAnnouncementForEachChangeOfTheHosts(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		first := c.Nodes[0]
		bind := &entry.QueueBind{Binding: entry.Binding{Ref: groupstest.Channel, Source: "amq.session", Destination: "q", Key: "hosts"}}
		first.Client("user").Apply(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q", Durable: true}, bind)
		var host atomic.Value
		host.Store("a:5672")
		var s *Service
		for _, n := range c.Nodes {
			s = New(Options{
				Groups: n.Set,
				Broker: n.Broker,
				Logger: n.Log,
				Ready:  func() error { return nil },
				Hosts:  func() []string { return []string{host.Load().(string)} },
			})
			n.Tasks.Start(s.Task())
		}
		wantReady := func(after string, want int) {
			t.Helper()
			for _, n := range c.Nodes {
				n.Changes().Notify()
			}
			time.Sleep(3 * changesEvery)
			if got := first.Queue("q").Ready; got != want {
				t.Errorf("after %s the queue has %d announcements, want %d", after, got, want)
			}
		}
		wantReady("the start", 1)
		wantReady("no change", 1)
		host.Store("b:5672")
		wantReady("a change", 2)
		s.ToQueue(groupstest.Vhost, "q", []byte{0, 0}, nil)
		wantReady("an announcement to the queue", 3)
	})
}

func TestAnnouncementsBeyondTheLimitAreDropped(t *testing.T) {
	s := New(Options{Logger: slog.New(slog.DiscardHandler)})
	for range announcementsMax + 1 {
		s.ToQueue("/", "q", nil, nil)
	}
	if len(s.pending) != announcementsMax {
		t.Errorf("%d announcements are pending", len(s.pending))
	}
}
