package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestRequeuedMessagesPrecedeTheBacklogInEveryFragment(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startFragments(w, 1).contact()
		publisher := n.openInFragment(jobsName, 0)
		for fragment := range 3 {
			for _, prefetch := range []int{0, 1, 10} {
				queue := fmt.Sprintf("fragment %d, prefetch %d", fragment, prefetch)
				publisher.declare("classic", queue)
				for i := range 40 {
					publisher.store(queue, fmt.Sprintf("%02d", i))
				}
				first := n.openInFragment(jobsName, 1)
				w.Must("set the prefetch", first.Qos(10, 0, false))
				held := first.subscribe(queue, false)
				for range 10 {
					nextFrom(w, "a delivery", held)
				}
				w.Must("close the channel", first.Close())
				if got := n.openInFragment(jobsName, fragment).take(queue, prefetch, 40); !slices.IsSorted(got) {
					w.Errorf("%s: the order is %v", queue, got)
				}
			}
		}
	})
}

func TestHigherPrioritiesPrecedeTheBacklogInEveryFragment(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startFragments(w, 1).contact()
		for fragment := range jobFragments {
			for _, prefetch := range []int{0, 1, 10} {
				queue := fmt.Sprintf("fragment %d, prefetch %d", fragment, prefetch)
				for origin := range jobFragments {
					c := n.openInFragment(jobsName, origin)
					c.declareWith(queue, amqp.Table{"x-max-priority": 9})
					for i := range 10 {
						priority := uint8(2*origin + i%2)
						c.confirms("", queue, amqp.Publishing{Priority: priority, Body: fmt.Append(nil, 9-priority)})
					}
					hangUp(c.conn)
				}
				got := n.openInFragment(jobsName, fragment).take(queue, prefetch, 40)
				// Check the order only down to the priorities stored in the consumer's own fragment. Lower ones
				// are fetched later from several fragments concurrently, so their order varies.
				if ahead := 10 * (jobFragments - fragment); !slices.Equal(got[:ahead], slices.Sorted(slices.Values(got))[:ahead]) {
					w.Errorf("%s: the order is %v", queue, got)
				}
			}
		}
	})
}

func TestListingsShowFragmentsAndTheirLimits(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startFragments(w, 1).contact()
		c := n.openInFragment(jobsName, 2)
		c.declareWith("short", amqp.Table{"x-max-length": 100})
		for range 100 {
			c.store("short", "a job")
		}
		var want []api.QueueFragment
		for _, group := range mustGet[api.Vhost](n, "/api/vhosts/jobs").Groups {
			want = append(want, api.QueueFragment{Group: group, MaxLength: 25, MaxLengthBytes: -1})
		}
		want[2].Ready = 25
		if got := mustGet[api.Queue](n, "/api/queues/jobs/short").Fragments; !slices.Equal(got, want) {
			w.Errorf("the fragments are %+v, want %+v", got, want)
		}
		w.Must("list the connections", n.shows("/api/connections", true, fmt.Sprintf(`"group":%d`, want[2].Group)))
	})
}

func TestSparseMessagesCrossFragmentsInTheDeclaredTime(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startFragments(w, 1).contact()
		publisher := n.openInFragment(jobsName, 0)
		publisher.declare("classic", jobsName)
		deliveries := n.openInFragment(jobsName, 1).subscribe(jobsName, true)
		for range 10 {
			time.Sleep(1013 * time.Millisecond)
			publisher.store(jobsName, "a job")
			began := time.Now()
			nextFrom(w, "a delivery", deliveries)
			w.wantWithin("the pull", time.Since(began), 120*time.Millisecond)
		}
	})
}

func TestALaggingFollowerCountsAndGetsAnotherFragmentsConfirmedMessage(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startFragments(w, 3)
		stopBalancing(w)
		leader, follower := s.Nodes[0], s.Nodes[1]
		groups := mustGet[api.Vhost](leader, "/api/vhosts/jobs").Groups
		makeLeader(leader, groups[0])
		for _, group := range groups[1:] {
			makeLeader(follower, group)
		}
		publisher := leader.openInFragment(jobsName, 0)
		reader := follower.openInFragment(jobsName, 1)
		publisher.declare("classic", jobsName)
		w.Network.SetDelay(leader.Name, follower.Name, 200*time.Millisecond)
		publisher.store(jobsName, "first")
		if _, found, err := reader.Get(jobsName, true); !found {
			w.Errorf("the get finds nothing (error: %v)", err)
		}
		time.Sleep(time.Second)
		publisher.store(jobsName, "second")
		if q, err := reader.QueueDeclarePassive(jobsName, true, false, false, false, nil); q.Messages != 1 {
			w.Errorf("the queue has %d messages (error: %v)", q.Messages, err)
		}
	})
}

func TestAFullDiskBlocksOnlyTheVhostsThatHaveAFragmentOnIt(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, jobFragments)
		s.contact().awaitLayout(threeAmong(s.Nodes))
		stopBalancing(w)
		plain := s.vhostPerGroup()
		s.createVhost(jobsName, fmt.Sprintf(`{"fragments":%d}`, jobFragments))
		groups := s.contact().awaitLayout()
		spared := slices.IndexFunc(groups, func(g api.Group) bool { return !slices.Equal(g.Voters, groups[0].Voters) })
		voters := groups[0].Voters
		own := slices.IndexFunc(voters, func(id uint64) bool { return !slices.Contains(groups[spared].Voters, id) })
		node := func(i int) *Node { return s.Nodes[voters[(own+i)%len(voters)]-1] }
		ordinary := node(2).openClient(plain[spared])
		fragmented := node(2).openInFragment(jobsName, spared)
		ordinary.declare("classic", "work")
		fragmented.declare("classic", "work")
		blocked := fragmented.conn.NotifyBlocked(make(chan amqp.Blocking, 4))
		node(0).diskFull.Store(true)
		node(1).diskFull.Store(true)
		time.Sleep(noticeTime)
		pending := fragmented.send("work", "a job")
		nextFrom(w, "the block", blocked)
		ordinary.store("work", "a job")
		node(0).diskFull.Store(false)
		nextFrom(w, "the confirm", pending.Done())
	})
}
