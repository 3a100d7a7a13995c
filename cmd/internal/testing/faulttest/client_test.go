package faulttest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/session"
)

// channel is the number of the only channel that test clients use.
const channel = 1

var errLeft = errors.New("the client's session is over")

// arrival is an unsettled message from a delivery or a get.
type arrival struct {
	tag         uint64
	id          uint64
	redelivered bool
}

// client is a session endpoint that records its commands and confirms in a ledger. Only one
// goroutine may call its command methods.
type client struct {
	ledger
	ctx     context.Context
	node    *node
	session *session.Session

	changed sync.Cond // uses ledger.mu, which also guards the following fields
	events  []session.Event
	empty   int // the number of gets that found the queue empty
	closed  error
}

// newClient makes a client that gives up when ctx ends.
func newClient(ctx context.Context, n *node, owner, vhost string) *client {
	c := &client{ledger: ledger{owner: owner, vhost: vhost}, ctx: ctx, node: n}
	c.changed.L = &c.mu
	context.AfterFunc(ctx, func() { c.close("the test is out of patience") })
	return c
}

var _ session.Endpoint = (*client)(nil)

// Events implements session.Endpoint.
func (c *client) Events(events []session.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range events {
		c.event(&events[i])
	}
	c.changed.Broadcast()
}

func (c *client) event(e *session.Event) {
	switch e.Kind {
	case core.EffectConfirmed:
		c.promise(c.publishes[e.Count-1])
		c.publishes = c.publishes[e.Count:]
	case core.EffectReply:
		c.answered()
	case core.EffectGetEmpty:
		c.empty++
		c.answered()
	case core.EffectGot:
		c.answered()
		c.events = append(c.events, *e)
	case core.EffectDelivered:
		c.events = append(c.events, *e)
	case core.EffectRefused:
		c.closed = fmt.Errorf("%s: a %d was refused: %s", c.owner, e.Command, e.Text)
	}
}

func (c *client) answered() {
	c.promise(c.calls[0])
	c.calls = c.calls[1:]
}

// Closed implements session.Endpoint.
func (c *client) Closed(err *session.Error) {
	c.node.log.Debug(nodetest.ClosedByBroker, "connection", c.owner, "reason", err.Text)
	c.close(err.Text)
}

// close makes the client's waits fail with errLeft.
func (c *client) close(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = fmt.Errorf("%w: %s", errLeft, reason)
	c.changed.Broadcast()
}

// Ending implements session.Endpoint.
func (c *client) Ending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed != nil
}

// attach opens a session and a channel in confirm mode. Once it returns, the commands of the
// client's earlier session are committed.
func (c *client) attach() error {
	if err := waitFor("the node knows the vhost "+c.vhost, c.findsVhost); err != nil {
		return err
	}
	s, err := c.node.Broker().Attach(c.ctx, session.Attach{Vhost: c.vhost, User: "guest", Connection: c.owner, Own: true}, c)
	if err != nil {
		return fmt.Errorf("%w: %w", errLeft, err)
	}
	c.session = s
	c.mu.Lock()
	c.promise(len(c.asked))
	c.mu.Unlock()
	ref := entry.Ref{Channel: channel}
	c.call(&entry.ChannelOpen{Ref: ref})
	return c.callAndWait(&entry.ConfirmSelect{Ref: ref})
}

// findsVhost reports whether the client's node knows the vhost, or has crashed.
func (c *client) findsVhost() bool {
	_, known := c.node.VhostHome(c.vhost)
	return known || c.node.down.Load()
}

// ask records a change to the client's queues, for later verification, before its command is sent.
func (c *client) ask(x change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = append(c.asked, x)
	if x.what == publish {
		c.publishes = append(c.publishes, len(c.asked))
	}
}

// call sends a command that has a reply, without waiting for it.
func (c *client) call(cmd entry.Addressed) {
	c.mu.Lock()
	c.calls = append(c.calls, len(c.asked))
	c.mu.Unlock()
	c.session.Do(cmd)
}

func (c *client) callAndWait(cmd entry.Addressed) error {
	c.call(cmd)
	return c.wait(func() bool { return len(c.calls) == 0 })
}

// wait flushes the session, and waits until ok returns true. ok is called with mu held.
func (c *client) wait(ok func() bool) error {
	if err := c.flush(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for !ok() {
		if c.closed != nil {
			return c.closed
		}
		c.changed.Wait()
	}
	return nil
}

// flush submits the session's buffered commands.
func (c *client) flush() error {
	if err := c.session.Flush(); err != nil {
		return fmt.Errorf("%w: %w", errLeft, err)
	}
	return nil
}

// confirmed waits until every publish is confirmed.
func (c *client) confirmed() error { return c.wait(func() bool { return len(c.publishes) == 0 }) }

// take waits for at least n messages, checks their bodies, and returns all that have arrived.
func (c *client) take(n int) ([]arrival, error) {
	if err := c.wait(func() bool { return len(c.events) >= n }); err != nil {
		return nil, err
	}
	c.mu.Lock()
	events := c.events
	c.events = nil
	c.mu.Unlock()
	var out []arrival
	for i := range events {
		id, err := c.read(&events[i])
		if errors.Is(err, store.ErrClosed) { // the node has crashed since the delivery arrived
			return nil, fmt.Errorf("%w: %w", errLeft, err)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: delivery %d: %w", c.owner, events[i].Tag, err)
		}
		out = append(out, arrival{events[i].Tag, id, events[i].Redelivered})
	}
	return out, nil
}

// read checks that a delivery has the published body, and returns the message's id.
func (c *client) read(e *session.Event) (uint64, error) {
	record, parts, err := c.session.Content(e)
	if err != nil {
		return 0, err
	}
	var r message.Record
	if err := message.ParseRecord(record, &r); err != nil {
		return 0, err
	}
	body := append(bytes.Join(parts, nil), r.Body...)
	if len(body) < bodyMin || uint64(len(body)) != r.BodySize {
		return 0, fmt.Errorf("a body of %d bytes, %d were published", len(body), r.BodySize)
	}
	id := binary.BigEndian.Uint64(body)
	if !bytes.Equal(body, makeBody(id, len(body))) {
		return 0, fmt.Errorf("the body of message %x is not what was published", id)
	}
	return id, nil
}

const bodyMin = 8

// makeBody returns a message body of n bytes: the id, then random bytes seeded by the id.
func makeBody(id uint64, n int) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, n+8), id)
	for rng := rand.NewPCG(id, 1); len(b) < n; {
		b = binary.BigEndian.AppendUint64(b, rng.Uint64())
	}
	return b[:n]
}

// leave ends the session, and stops waiting for pending confirms and replies.
func (c *client) leave() {
	c.session.End()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.publishes = nil
	c.calls = nil
	c.events = nil
}
