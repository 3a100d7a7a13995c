package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
)

// timedPublisher sends numbered messages to a queue and a stream until its connection ends, and records their confirms.
type timedPublisher struct {
	vhost     string
	mu        sync.Mutex
	confirmed []time.Time
}

func timedBody(vhost string, number int) string {
	return fmt.Sprintf("message %d of /%s", number, vhost)
}

func startTimedPublisher(n *Node, vhost string) *timedPublisher {
	p, c := &timedPublisher{vhost: vhost}, n.openClient(vhost)
	for _, kind := range []string{"quorum", "stream"} {
		c.declare(kind, kind)
		n.world.Must("bind "+kind, c.QueueBind(kind, "", "amq.fanout", false, nil))
	}
	n.world.running.Go(func() {
		for number := 0; ; number++ {
			message := amqp.Publishing{Body: []byte(timedBody(vhost, number))}
			confirm, err := c.PublishWithDeferredConfirm("amq.fanout", "", false, false, message)
			if err != nil || !confirm.Wait() {
				return
			}
			p.mu.Lock()
			p.confirmed = append(p.confirmed, time.Now())
			p.mu.Unlock()
			time.Sleep(300 * time.Millisecond)
		}
	})
	return p
}

// wantKept checks that a node delivers, in order, all messages that were confirmed before a time.
func (p *timedPublisher) wantKept(n *Node, point time.Time) {
	p.mu.Lock()
	confirmed := p.confirmed
	p.mu.Unlock()
	c := n.openClient(p.vhost)
	for kind, arguments := range map[string]amqp.Table{"quorum": nil, "stream": {"x-stream-offset": "first"}} {
		deliveries, err := c.Consume(kind, "", false, false, false, false, arguments)
		n.world.Must("consume "+kind, err)
		for number := 0; number < len(confirmed) && confirmed[number].Before(point); number++ {
			want := timedBody(p.vhost, number)
			d := nextFrom(n.world, fmt.Sprintf("%s, confirmed %v before the stated point", want, point.Sub(confirmed[number])), deliveries)
			if string(d.Body) != want {
				n.world.Errorf("the %s queue delivers %q instead of %q", kind, d.Body, want)
				return
			}
			n.world.Must("acknowledge", d.Ack(false))
		}
	}
}

// idleApplication has a sidecar on a host of its own, and either one connection or one for each request.
type idleApplication struct {
	host    string
	world   *World
	dial    func() (*amqp.Connection, error)
	channel *amqp.Channel // nil between requests
}

func startIdleApplication(host string, n *Node, perRequest bool) *idleApplication {
	if n.world.Random("addresses of "+host).IntN(3) == 0 {
		return startBehindSidecar(host, n.world.Nodes(), true, perRequest)
	}
	return startBehindSidecar(host, []*Node{n}, false, perRequest)
}

func startBehindSidecar(host string, known []*Node, noDiscovery, perRequest bool) *idleApplication {
	w := known[0].world
	var addresses []string
	for _, name := range Names(known) {
		addresses = append(addresses, name+amqpPort)
	}
	s, err := sidecar.New(sidecar.Options{
		URLs:        addresses,
		NoDiscovery: noDiscovery,
		DialContext: w.Network.Host(host).DialContext,
		Logger:      slog.New(slog.NewTextHandler(journalWriter{w, host}, &slog.HandlerOptions{ReplaceAttr: withoutTime})),
	})
	w.Must("start a sidecar", err)
	w.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.Shutdown(ctx) // it reports the connection that is still open
	})
	a := &idleApplication{host: host, world: w}
	a.dial = func() (*amqp.Connection, error) {
		return amqp.DialConfig(known[0].AMQPURL(), amqp.Config{Dial: s.Dial})
	}
	if !perRequest {
		conn, err := a.dial()
		w.Must("connect through the sidecar", err)
		a.channel, err = conn.Channel()
		w.Must("open a channel", err)
	}
	w.Must("send the first request", a.request())
	return a
}

func (a *idleApplication) request() error {
	channel := a.channel
	if channel == nil {
		conn, err := a.dial()
		if err != nil {
			return err
		}
		defer conn.Close()
		if channel, err = conn.Channel(); err != nil {
			return err
		}
	}
	_, err := channel.QueueDeclare(a.host, true, false, false, false, nil)
	return err
}

// continues reports whether the application still gets a reply.
func (a *idleApplication) continues() bool {
	result := make(chan error, 1)
	a.world.running.Go(func() { result <- a.request() })
	select {
	case err := <-result:
		return err == nil
	case <-time.After(faultDetection):
		return false
	}
}
