package bridge

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/longlock"
)

// controlChannels is the number of requests that a Control has in progress at once.
const controlChannels = 8

// Control is a connection for declarations and queries. It connects when it is used, also after a failure,
// and is safe for concurrent use.
type Control struct {
	broker   Broker
	channels chan controlChannel

	mu     longlock.Mutex
	client *client
}

type controlChannel struct {
	*amqp.Channel
	of *client
}

// Control returns a connection to the broker that is not open yet.
func (b Broker) Control() *Control {
	c := &Control{broker: b, channels: make(chan controlChannel, controlChannels)}
	for range controlChannels {
		c.channels <- controlChannel{}
	}
	return c
}

func (c *Control) connected(ctx context.Context) (_ *client, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client == nil || c.client.conn.IsClosed() {
		if c.client, err = c.broker.world.open(ctx, c.broker.at, c.broker.by); err != nil {
			return nil, fmt.Errorf("%s: %w", c.broker, err)
		}
	}
	return c.client, nil
}

// About describes one connection of a Control.
type About struct {
	Cluster, Version string
	Understudy       bool
	Lost             <-chan struct{} // is closed when the connection ends
}

// Connect opens the connection, unless it is open.
func (c *Control) Connect(ctx context.Context) (about About, err error) {
	open, err := c.connected(ctx)
	if err != nil {
		return about, err
	}
	about.Cluster, _ = open.conn.Properties["cluster_name"].(string)
	about.Version, _ = open.conn.Properties["version"].(string)
	capabilities, _ := open.conn.Properties["capabilities"].(amqp.Table)
	about.Understudy = capabilities["session_resumption"] == true
	about.Lost = open.gone
	return about, nil
}

// Do calls request with a channel. It aborts the connection if the broker does not answer in time, or
// if ctx ends first.
func (c *Control) Do(ctx context.Context, request func(*amqp.Channel) error) error {
	ch := <-c.channels
	defer func() { c.channels <- ch }()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	open, err := c.connected(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = open.socket.Close() })()
	if ch.of != open || ch.IsClosed() {
		fresh, err := open.conn.Channel()
		if err != nil {
			return err
		}
		ch = controlChannel{fresh, open}
	}
	return request(ch.Channel)
}

// Count returns the numbers of a queue's ready messages and consumers. It restarts the queue's x-expires.
func (c *Control) Count(ctx context.Context, queue string) (ready, consumers int, err error) {
	var q amqp.Queue
	err = c.Do(ctx, func(ch *amqp.Channel) error {
		q, err = ch.QueueDeclarePassive(queue, false, false, false, false, nil)
		return err
	})
	return q.Messages, q.Consumers, err
}

// Close ends the connection.
func (c *Control) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client != nil {
		c.client.leave()
		c.client = nil
	}
}
