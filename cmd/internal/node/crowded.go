package node

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	crowdInterval = 10 * time.Second
	// crowdedRounds is the number of intervals for which a node must be crowded before a connection moves. Otherwise
	// each burst of connections, and each node that keeps restarting, would move some.
	crowdedRounds = 3
	movesAtOnce   = 100
	// settledAfter is the age from which a connection is moved. A younger one is likely to close soon, or has just moved.
	settledAfter = time.Minute
)

// fitForClients reports whether other nodes may send their connections here.
func (n *Node) fitForClients() bool {
	return n.Ready() == nil && !n.unavailable() && !n.avoided(n.plan.Node) && !n.mover.Draining(n.plan.Node)
}

// crowdTask returns the task with which a crowded node asks sidecars to move connections to idle nodes.
func (n *Node) crowdTask() task.Task {
	rounds := 0
	return task.Every("connections on a crowded node", crowdInterval, func(context.Context) {
		targets := n.sitemap.Relief(n.clients.Open(), n.fitForClients(), movesAtOnce)
		rounds++
		if len(targets) == 0 {
			rounds = 0
		}
		if rounds < crowdedRounds {
			return
		}
		movable := slices.DeleteFunc(n.clients.Endpoints(), func(c *endpoint.Conn) bool {
			info := c.Info()
			return !info.Exact || time.Since(info.Since) < settledAfter
		})
		rand.Shuffle(len(movable), func(i, j int) { movable[i], movable[j] = movable[j], movable[i] })
		for i, c := range movable[:min(len(movable), len(targets))] {
			addresses := targets[i].Plain
			if c.Info().Secure {
				addresses = targets[i].Secure
			}
			if len(addresses) > 0 {
				c.SuggestNode(addresses[0])
			}
		}
	})
}
