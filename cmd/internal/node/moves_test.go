package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/replication"
)

// joinWithoutReplicas starts a node that is a learner of the system group only. It turns
// balancing off.
func joinWithoutReplicas(t *testing.T, member *Node, id uint64) *Node {
	t.Helper()
	return joinWithSettings(t, member, settings(t, id))
}

func joinWithSettings(t *testing.T, member *Node, c config.Config) *Node {
	t.Helper()
	c.Join = "http://" + address(member, protocolHTTP)
	succeeds(t, member.mover.SetBalance(t.Context(), false))
	if err := member.groups.Node().Change(t.Context(), 0, replication.Add, c.NodeID, c.Peer); err != nil {
		t.Fatal(err)
	}
	n := start(t, c)
	ready(t, n)
	return n
}

// moveReplica moves a group's replica from one node to another.
func moveReplica(t *testing.T, group uint64, from, to *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), nodetest.Timeout)
	defer cancel()
	err := to.groups.Node().Change(ctx, 0, replication.Promote, to.cfg.NodeID, "") // otherwise the mover removes its replicas
	if err == nil {
		err = to.groups.Node().AddReplica(ctx, group)
	}
	if err == nil {
		err = to.groups.Node().SwapVoters(ctx, group, to.cfg.NodeID, from.cfg.NodeID)
	}
	if err == nil {
		eventually(t, "the new replica has the streams", func() bool { return to.streams.MayRetire(ctx, group, from.cfg.NodeID) == nil })
		err = to.groups.Node().RetireReplica(ctx, group, from.cfg.NodeID)
	}
	if err != nil {
		t.Fatalf("moving group %d from %s to %s: %v", group, from.Name(), to.Name(), err)
	}
	eventually(t, from.Name()+" discards its replica", func() bool { return from.groups.Status(group).Remote })
}

// numbering publishes and consumes numbered messages at a node until the test ends. The returned
// function waits until a hundred more have arrived in order.
func numbering(t *testing.T, n *Node) (advances func()) {
	t.Helper()
	h, err := dial(t, n).Channel()
	if err != nil {
		t.Fatal(err)
	}
	_, err = h.QueueDeclare(n.Name(), true, false, false, false, nil)
	deliveries, consumeErr := h.Consume(n.Name(), "", false, false, false, false, nil)
	if err := errors.Join(err, consumeErr, h.Confirm(false)); err != nil {
		t.Fatal(err)
	}
	closed := h.NotifyClose(make(chan *amqp.Error, 1))
	var received atomic.Int64
	var fault atomic.Pointer[string]
	go func() {
		publish := func(i int64) {
			_ = h.Publish("", n.Name(), false, false, amqp.Publishing{Body: strconv.AppendInt(nil, i, 10)})
		}
		for i := range int64(8) {
			publish(i)
		}
		for d := range deliveries {
			if want := strconv.FormatInt(received.Load(), 10); string(d.Body) != want || d.Redelivered {
				fault.Store(new("message " + string(d.Body) + " arrived instead of " + want))
				return
			}
			_ = d.Ack(false)
			time.Sleep(20 * time.Millisecond) // limits the rate
			publish(received.Add(1) + 7)
		}
		fault.Store(new(fmt.Sprint("the connection has ended: ", <-closed)))
	}()
	return func() {
		t.Helper()
		want := received.Load() + 100
		eventually(t, "messages arrive at "+n.Name(), func() bool { return received.Load() >= want || fault.Load() != nil })
		if text := fault.Load(); text != nil {
			t.Fatalf("%s: %s", n.Name(), *text)
		}
	}
}

func TestClientsNoticeNothingWhileTheirNodeGainsAndLosesTheReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var nodes []*Node
		for _, c := range nodetest.Together(t, 3) {
			nodes = append(nodes, start(t, c))
		}
		ready(t, nodes...)
		nodes = append(nodes, joinWithoutReplicas(t, nodes[0], 4))
		group := nodetest.VhostOf(t, nodes[0], "/").Group
		var clients []func()
		for _, n := range nodes {
			clients = append(clients, numbering(t, n))
		}
		moves := 6
		if testing.Short() {
			moves = 2 // the first node loses its replica, and gets it back
		}
		for i := range moves {
			for _, advances := range clients {
				advances()
			}
			from, to := nodes[i%4], nodes[(i+3)%4]
			if _, local := to.groups.Local(group); local {
				t.Fatalf("%s has a replica before move %d", to.Name(), i)
			}
			moveReplica(t, group, from, to)
			if voters := to.groups.Status(group).Voters; len(voters) != 3 || slices.Contains(voters, from.cfg.NodeID) {
				t.Fatalf("after move %d the voters are %v", i, voters)
			}
		}
		for _, advances := range clients {
			advances()
		}
	})
}
