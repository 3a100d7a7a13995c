package upgrade

import (
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The exact sessions of a data directory. Each has a queue with its name.
const (
	exactAttached = "exact-attached"
	exactClosed   = "exact-closed"
	exactExpired  = "exact-expired"
)

// setupReplies is the number of replies to exactSetup.
const setupReplies = 3

// exactSetup is a session's input before its receipt.
func exactSetup(queue string) [][]byte {
	return [][]byte{call(1, "channel.open"), call(1, "queue.declare", queue, false, true), call(1, "basic.get", queue)}
}

// exactWork leaves three confirms, a consumer with a full window, an open transaction and an unsettled get.
func exactWork(queue string) [][]byte {
	return [][]byte{
		call(1, "confirm.select"),
		publication(1, queue, "first"),
		publication(1, queue, "second"),
		publication(1, queue, "third"),
		call(1, "basic.qos", 0, 1),
		call(1, "basic.consume", queue, "consumer"),
		call(2, "channel.open"),
		call(2, "tx.select"),
		publication(2, queue, "in a transaction"),
		call(2, "basic.get", queue),
	}
}

// beginExact begins a session, which sends a receipt for only the replies to its setup.
func beginExact(n *harness.Node, session string) *exactClient {
	c := dialExact(n, session, 1, 0).await("connection.open-ok")
	c.send(exactSetup(session)...).await("basic.get-empty")
	c.send(receipt())
	return c.send(exactWork(session)...).await("basic.get-ok")
}

// addExactSessions closes one session, lets one expire, and keeps one connected until the test ends.
func addExactSessions(t testing.TB, n *harness.Node) error {
	attached := beginExact(n, exactAttached)
	t.Cleanup(func() { _ = attached.drop() })
	if err := errors.Join(attached.err, beginExact(n, exactClosed).close(), beginExact(n, exactExpired).drop()); err != nil {
		return err
	}
	return inVhost(n, unmoved, func(ch *amqp.Channel) error {
		deliveries, err := ch.Consume(exactExpired, "", false, false, false, false, nil)
		for i := 0; i < 3 && err == nil; i++ { // the session holds two of them until it expires
			_, err = next(deliveries)
		}
		return err
	})
}

// useExactSessions resumes the attached session, and records the refusals and the queues of all three.
func useExactSessions(n *harness.Node, tell func(string, ...any)) error {
	err := errors.Join(
		tellRefusal(dialExact(n, exactAttached, 2, 0), exactAttached+" before its receipt", tell),
		resumeExact(n, tell),
		tellRefusal(dialExact(n, exactClosed, 2, setupReplies), exactClosed, tell),
	)
	if err != nil {
		return err
	}
	return tellLeft(n, tell, exactAttached, exactClosed, exactExpired)
}

// tellLeft records the messages in the queues of exact sessions.
func tellLeft(n *harness.Node, tell func(string, ...any), sessions ...string) error {
	return inVhost(n, unmoved, func(ch *amqp.Channel) error {
		for _, queue := range sessions {
			bodies, err := getBodies(ch, queue)
			if err != nil {
				return err
			}
			tell("session %s: leaves %q", queue, bodies)
		}
		return nil
	})
}

func tellRefusal(c *exactClient, name string, tell func(string, ...any)) error {
	if err := c.await("connection.close").drop(); err != nil {
		return err
	}
	tell("session %s: refused with %d", name, c.seen[len(c.seen)-1].Number(0))
	return nil
}

// resumeExact resends all input, which the broker must skip, and then continues on both channels.
func resumeExact(n *harness.Node, tell func(string, ...any)) error {
	c := dialExact(n, exactAttached, 3, setupReplies).await("connection.open-ok")
	c.send(receipt())
	c.send(exactSetup(exactAttached)...).send(exactWork(exactAttached)...).await("basic.get-ok")
	c.send(call(1, "basic.ack", 1)).await("basic.deliver")
	c.send(call(2, "basic.ack", 1), call(2, "tx.commit")).await("tx.commit-ok")
	c.send(publication(1, exactAttached, "after the resume")).await("basic.ack")
	var confirmed uint64
	for _, e := range c.seen {
		switch e.Name {
		case "basic.deliver", "basic.get-ok":
			tell("session %s: %s %v %q", exactAttached, e.Name, e.Arguments, e.Body)
		case "basic.ack":
			confirmed = e.Number(0)
		}
	}
	tell("session %s: confirmed up to %d", exactAttached, confirmed)
	return c.close()
}
