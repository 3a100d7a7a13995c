package simulation

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// turnTimeout is the time after which the clients of ChangingTopology try other nodes.
const turnTimeout = 10 * time.Second

// redeclared are two clients of a fragmented vhost, which must see each other's changes at once.
type redeclared struct {
	world   *World
	vhost   api.Vhost
	turns   atomic.Int64 // the number of completed turns
	failure atomic.Pointer[error]
	stop    func()
}

// ChangingTopology is the workload in which each turn declares and binds a queue in a fragmented
// vhost, passes a message through it by basic.get, and deletes it.
func ChangingTopology(w *World) Clients {
	r := &redeclared{world: w, vhost: addVhost(w, "changing", placementRule{}, api.NewVhost{Fragments: new(2)})}
	r.failure.Store(new(errors.New("no turn has ended")))
	random := w.Random("topology")
	urls := urlsOf(r.vhost, w.Nodes(), random)
	r.stop = runUntilStopped(w, func(ctx context.Context) {
		for turn := 0; ctx.Err() == nil; turn++ {
			first, second := urls[turn%len(urls)], Pick(random, urls)
			if random.IntN(2) == 0 { // during faults, a second serving node may be hard to find
				second = first
			}
			if err := r.takeTurn(ctx, fmt.Sprint("turn-", turn), first, second); err != nil {
				r.failure.Store(&err)
			} else {
				r.turns.Add(1)
			}
			time.Sleep(Between(random, 0, time.Second))
		}
	})
	return r
}

// channelUntil opens a channel whose connection breaks when ctx ends.
func channelUntil(ctx context.Context, w *World, url string) (*amqp.Channel, error) {
	conn, err := amqp.DialConfig(url, configUntil(ctx, w))
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

// takeTurn declares a queue, passes a message through it and deletes it. It returns an error if a
// fault may have interrupted it. A wrong answer fails the run.
func (r *redeclared) takeTurn(ctx context.Context, queue, ownerURL, publisherURL string) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	owner, err := channelUntil(ctx, r.world, ownerURL)
	if err != nil {
		return err
	}
	publisher, err := channelUntil(ctx, r.world, publisherURL)
	if err != nil {
		return err
	}
	if _, err := owner.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		return err
	}
	if err := owner.QueueBind(queue, queue, "amq.direct", false, nil); err != nil {
		return err
	}
	if routed, err := publishDirect(publisher, queue); err != nil {
		return err
	} else if !routed {
		r.world.Errorf("a message for the queue %s is returned after its binding was answered", queue)
	}
	if err := r.getOnce(owner, queue); err != nil {
		return err
	}
	if _, err := owner.QueueDelete(queue, false, false, false); err != nil {
		return err
	}
	if _, err := publisher.QueueDeclarePassive(queue, true, false, false, false, nil); err == nil {
		r.world.Errorf("the queue %s exists after its deletion", queue)
	}
	return nil
}

// publishDirect publishes a channel's only message to amq.direct, with the routing key as its body.
func publishDirect(ch *amqp.Channel, key string) (routed bool, err error) {
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	if err := ch.Confirm(false); err != nil {
		return false, err
	}
	if err := ch.Publish("amq.direct", key, true, false, amqp.Publishing{Body: []byte(key)}); err != nil {
		return false, err
	}
	if confirm := <-confirms; !confirm.Ack {
		return false, errors.New("the publish was not confirmed")
	}
	return len(returned) == 0, nil
}

// getOnce waits for the queue's message, and checks that no copy follows.
func (r *redeclared) getOnce(ch *amqp.Channel, queue string) error {
	d, found, err := ch.Get(queue, true)
	for err == nil && !found {
		time.Sleep(pollInterval)
		d, found, err = ch.Get(queue, true)
	}
	if err != nil {
		return fmt.Errorf("get the message: %w", err)
	}
	_, again, err := ch.Get(queue, true)
	if again || string(d.Body) != queue {
		r.world.Errorf("the queue %s has the message %q; another follows: %v", queue, d.Body, again)
	}
	return err
}

// Groups returns the data groups that these clients need, or nil for all.
func (r *redeclared) Groups() []uint64 { return r.world.groupsNeededBy(r.vhost) }

// AwaitProgress implements Clients.
func (r *redeclared) AwaitProgress() {
	before := r.turns.Load()
	r.world.Await("the topology of /"+r.vhost.Name+" changes", func() error {
		if r.turns.Load() == before {
			return *r.failure.Load()
		}
		return nil
	})
}

// Finish implements Clients.
func (r *redeclared) Finish() { r.stop() }
