package simulation

import (
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// connectionsByNode returns the number of connections at each of a site's nodes.
func (s *Site) connectionsByNode() []int {
	var connections []api.Connection
	s.world.Must("list the connections", s.world.Operator.Get(s.contact(), "/api/connections", &connections))
	counts := make([]int, len(s.Nodes))
	for _, c := range connections {
		counts[slices.IndexFunc(s.Nodes, func(n *Node) bool { return memberName(n) == c.Node })]++
	}
	return counts
}

func TestConnectionsMoveFromACrowdedNodeToIdleOnesThatAreAsGood(t *testing.T) {
	const crowd = 45
	type change func(w *World, third *Node)
	runCases(t, map[string]change{
		"healthy": nil,
		"distant at first": func(w *World, third *Node) {
			near := w.Network.Delay("app", third.Name)
			w.Network.SetDelay("app", third.Name, 30*time.Millisecond)
			time.AfterFunc(20*time.Second, func() { w.Network.SetDelay("app", third.Name, near) })
		},
		"unreachable": func(w *World, third *Node) { w.Cleanup(w.Network.Cut("app", third.Name)) },
		"distant":     func(w *World, third *Node) { w.Network.SetDelay("app", third.Name, 30*time.Millisecond) },
	}, func(w *World, change change) {
		s := startSiteOfGroups(w, 3, 1)
		if change != nil {
			change(w, s.Nodes[2])
		}
		application := startBehindSidecar("app", s.Nodes[:1], false, true)
		var channels []*amqp.Channel
		for range crowd {
			conn, err := application.dial()
			w.Must("connect", err)
			ch, err := conn.Channel()
			w.Must("open a channel", err)
			_, err = ch.QueueDeclare("work", true, false, false, false, nil)
			w.Must("declare the queue", err)
			w.Must("ask for confirms", ch.Confirm(false))
			channels = append(channels, ch)
		}
		sent, longest := 0, time.Duration(0)
		for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(time.Second) {
			asked := time.Now()
			pending, err := channels[sent%crowd].PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{
				Body: []byte(strconv.Itoa(sent)),
			})
			sent++
			if err != nil || !pending.Wait() {
				w.Errorf("the application has noticed a move: %v", err)
			}
			longest = max(longest, time.Since(asked))
		}
		w.wantWithin("the longest confirm", longest, 100*time.Millisecond)
		counts := s.connectionsByNode()
		good := w.Network.Reaches("app", s.Nodes[2].Name) && w.Network.Delay("app", s.Nodes[2].Name) < 30*time.Millisecond
		if counts[0] > crowd*3/4 || counts[1] < crowd/6 || (counts[2] >= crowd/6) != good {
			w.Errorf("the nodes have %v connections", counts)
		}
		for i := range sent {
			if d, _, err := channels[i%crowd].Get("work", true); err != nil || string(d.Body) != strconv.Itoa(i) {
				w.Errorf("message %d is %q (error: %v)", i, d.Body, err)
			}
		}
	})
}
