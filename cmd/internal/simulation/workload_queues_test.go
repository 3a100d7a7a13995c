package simulation

import (
	"context"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/interop/checker"
	"github.com/understudy-mq/understudy/interop/load"
)

// progressMessages is the number of new confirms and of new deliveries that counts as progress.
const progressMessages = 20

// Traffic is a load on the default vhost, whose clients reconnect to any node of any site.
type Traffic struct {
	*load.Load
	world *World
}

// Queues is the workload of amqp091-go clients on two queues. One queue has a consumer. The other
// keeps its messages until the end, so that they must survive every fault.
func Queues(w *World) Clients { return StartTraffic(w, QueueOptions()) }

// QueuesByBothProtocols is Queues, with go-amqp for about half of the clients.
func QueuesByBothProtocols(w *World) Clients {
	o := QueueOptions()
	o.BothProtocols = true
	return StartTraffic(w, o)
}

// QueueOptions returns the options of Queues.
func QueueOptions() load.Options {
	return load.Options{
		Queues: []load.Queue{{Name: "consumed", Producers: 2, Consumers: 1}, {Name: "kept", Producers: 1}},
		Rate:   20,
		Window: 20,
		Bytes:  128,
	}
}

// StartTraffic starts a load on the machine "clients". It sets the URLs, the network and the seed.
func StartTraffic(w *World, o load.Options) *Traffic {
	for _, n := range w.Nodes() {
		o.URLs = append(o.URLs, n.AMQPURL())
	}
	o.Dial = w.Clients.DialContext
	o.Seed = w.Random("traffic on " + o.Queues[0].Name).Uint64()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	l, err := load.Start(ctx, o)
	w.Must("start the clients", err)
	w.Cleanup(l.Stop)
	return &Traffic{l, w}
}

// AwaitProgress implements Clients.
func (t *Traffic) AwaitProgress() {
	confirmed, delivered := t.History.Confirmed(), t.History.Delivered()
	t.world.Await("the clients make progress", func() error {
		confirms, deliveries := t.History.Confirmed()-confirmed, t.History.Delivered()-delivered
		if min(confirms, deliveries) < progressMessages {
			return fmt.Errorf("they got %d confirms and %d deliveries", confirms, deliveries)
		}
		return nil
	})
}

// Finish implements Clients. It drains the queues, and checks the history of every message.
func (t *Traffic) Finish() {
	t.StopProducers()
	t.StopConsumers()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	t.world.Must("drain the queues", t.Drain(ctx))
	report := checker.Check(t.History, t.Single)
	t.world.Eventf("messages: %v", report)
	if !report.OK() {
		t.world.Errorf("%v\n%s", report, strings.Join(report.Examples, "\n"))
	}
}
