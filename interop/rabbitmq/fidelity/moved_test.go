//go:build interop

package fidelity

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A mover moves the orders of a site, and returns the site that has them afterwards.
type mover func(t *testing.T, from site) site

// try fills a new vhost of a broker, moves its orders, and compares them.
func try(t *testing.T, broker site, allowed allowances, beforeFilling func(), move mover) {
	control := broker
	if broker.server == nil { // the mover may affect the whole node
		control = understudy(t)
	}
	control = control.newVhost(t, "control").declareOrders(t)
	from := broker.newVhost(t, "shop").declareOrders(t)
	if beforeFilling != nil {
		beforeFilling()
	}
	from.fill(t, allowed)
	time.Sleep(aged)
	control.fill(t, allowed)
	move(t, from).compare(t, control, allowed)
}

func TestAMovedMessageIsTheSameMessage(t *testing.T) {
	for name, move := range map[string]mover{
		"queues move":            thereAndBack("queues", "move"),
		"messages move":          thereAndBack("messages", "move", "--correlation-id", "all", "--yes"),
		"republish purged":       republished("queues/VHOST/orders/contents", "purged"),
		"republish deleted":      republished("queues/VHOST/orders", "deleted"),
		"republish backup":       republishedFromBackup,
		"vhosts restore":         restoredVhost,
		"restore":                restoredCluster,
		"recover":                recovered,
		"vhosts move":            movedVhost,
		"shovel after a restore": shovelledAfterRestore,
		"migration":              func(t *testing.T, from site) site { return migrated(t, from, understudy(t).newVhost(t, "new")) },
	} {
		t.Run(name, func(t *testing.T) { try(t, understudy(t, "--groups", "3"), allowances{}, nil, move) })
	}
	t.Run("lost tail", tryLostTail)
	withEachRabbitMQ(t, tryRabbitMQ)
}

func thereAndBack(args ...string) mover {
	return func(t *testing.T, s site) site {
		s.run(t, append(args, "orders", "--to", "parked", "--vhost", s.vhost)...)
		s.run(t, append(args, "parked", "--to", "orders", "--vhost", s.vhost)...)
		return s
	}
}

func (s site) republish(t *testing.T, args ...string) site {
	s.run(t, append(strings.Fields("messages find --queue orders --republish --to-queue orders --yes --vhost "+s.vhost), args...)...)
	return s
}

func republished(deleted, outcome string) mover {
	return func(t *testing.T, s site) site {
		s.call(t, "DELETE", deleted, "")
		return s.declareOrders(t).republish(t, "--outcome", outcome)
	}
}

// backUpAndPurge returns the place of a backup that has the purged orders.
func (s site) backUpAndPurge(t *testing.T) string {
	place := t.TempDir()
	s.open(t, "guest").declare("late", nil) // the backup's time is that of the group's last entry
	s.run(t, "backup", "run", "--to", place)
	s.call(t, "DELETE", "queues/VHOST/orders/contents", "")
	return place
}

func republishedFromBackup(t *testing.T, s site) site {
	return s.republish(t, "--from", s.backUpAndPurge(t))
}

func restoredVhost(t *testing.T, s site) site {
	s.run(t, "vhosts", "restore", s.vhost, "--as", "restored", "--expire", "--from", s.backUpAndPurge(t), "--scratch", t.TempDir())
	return site{node: s.node, vhost: "restored"}
}

func restoredCluster(t *testing.T, s site) site {
	n := harness.New(t, harness.Options{}).Node(1)
	return s.startAfter(t, n, "restore", "--from", s.backUpAndPurge(t))
}

func recovered(t *testing.T, s site) site {
	s.node.Kill9()
	return s.startAfter(t, s.node, "recover", "--force-new-cluster")
}

// startAfter runs a command on a stopped node's data, starts the node, and returns the site's vhost there.
func (s site) startAfter(t *testing.T, n *harness.Node, args ...string) site {
	if out, err := command(t, append(args, "--data", n.Data, "--peer", n.Peer)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	must(t, n.Start())
	must(t, n.WaitReady(t.Context()))
	return site{node: n, vhost: s.vhost}
}

func movedVhost(t *testing.T, s site) site {
	s.run(t, "vhosts", "move", s.vhost, "--to-group", "1")
	return s
}

// shovelled moves the orders of another vhost to the site, by a shovel that has the key.
func (s site) shovelled(t *testing.T, from, key string) site {
	const format = `{"src-uri":"amqp:///%s","src-queue":"orders","dest-uri":"amqp:///%s","dest-queue":"orders",%q:true}`
	s.run(t, "shovels", "set", "undo", "--vhost", from, fmt.Sprintf(format, from, s.vhost, key))
	return s
}

func shovelledAfterRestore(t *testing.T, s site) site {
	return s.shovelled(t, restoredVhost(t, s).vhost, "dest-unchanged")
}

func tryLostTail(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{})
	cut := func() {
		must(t, p.WaitCaughtUp(harness.Timeout))
		p.CutLinks()
	}
	try(t, site{node: p.Source.Node(1)}, allowances{newLifetime: true, noLetters: true}, cut, func(t *testing.T, old site) site {
		old.node.Kill9()
		next := site{node: p.Standby.Node(1), vhost: old.vhost}
		_, err := next.node.Promote(t.Context(), "promote")
		must(t, err)
		next.run(t, "standby", "lost-tail", "--data", old.node.Data, "--amqp-url", next.node.URL(), "--into", "recovered")
		return next.shovelled(t, "recovered", "src-quarantine")
	})
}

func migrated(t *testing.T, from, to site) site {
	to.declareOrders(t)
	follow := command(t, "migrate", "follow", "--accept-not-carried=.*", "--finish",
		"--from", from.uri("guest"), "--from-admin", from.admin(), "--to", to.uri("guest"), "--admin-url", to.admin())
	follow.Stdout = t.Output()
	follow.Stderr = follow.Stdout
	must(t, follow.Start())
	defer func() {
		_ = follow.Process.Signal(os.Interrupt)
		_ = follow.Wait() // the test's own connections keep it from finishing
	}()
	to.open(t, "guest").awaitLength("orders", *orders)
	return to
}

func tryRabbitMQ(t *testing.T, rabbit site) {
	rabbit.call(t, "PUT", "users/guest", `{"password":"guest","tags":"administrator,impersonator"}`)
	t.Run("from", func(t *testing.T) {
		try(t, rabbit, allowances{newLifetime: true, noBCC: true}, nil, func(t *testing.T, from site) site {
			return migrated(t, from, understudy(t).newVhost(t, "new"))
		})
	})
	t.Run("to", func(t *testing.T) {
		try(t, understudy(t), allowances{expiration: true, atRabbitMQ: true}, nil, func(t *testing.T, from site) site {
			return migrated(t, from, rabbit.newVhost(t, "back"))
		})
	})
	t.Run("through", func(t *testing.T) {
		try(t, understudy(t), allowances{expiration: true, noBCC: true}, nil, func(t *testing.T, from site) site {
			return migrated(t, migrated(t, from, rabbit.newVhost(t, "between")), from.newVhost(t, "new"))
		})
	})
}
