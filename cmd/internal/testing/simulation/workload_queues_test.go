package simulation

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

// progressMessages is the number of new confirms and of new deliveries that counts as progress,
// unless one producer takes more than a second for them.
const progressMessages = 20

// Traffic is a load on one vhost, whose clients reconnect to any node of any site.
type Traffic struct {
	*load.Load
	vhost api.Vhost
	world *World
	// forwarded is set if the messages were published in another vhost.
	forwarded bool
}

// Queues is the workload of amqp091-go clients on two queues. One queue has a consumer. The other
// keeps its messages until the end, so that they must survive every fault.
func Queues(w *World) Clients { return StartTraffic(w, QueueOptions()) }

// QueuesByBothProtocols is a workload on two queues in which about half of the clients use AMQP
// 1.0, and the rest 0-9-1.
func QueuesByBothProtocols(w *World) Clients {
	o := QueueOptions()
	o.BothProtocols = true
	return StartTraffic(w, o)
}

// QueueOptions returns the options for a load on two queues: one with a consumer, and one that
// keeps its messages.
func QueueOptions() load.Options {
	return load.Options{
		Queues: []load.Queue{{Name: "consumed", Producers: 2, Consumers: 1}, {Name: "kept", Producers: 1}},
		Rate:   20,
		Window: 20,
		Bytes:  128,
	}
}

// StartTraffic starts a load on the machine "clients". It sets the URLs, the network and the seed.
func StartTraffic(w *World, o load.Options) *Traffic { return startTrafficIn(w, api.Vhost{}, o) }

// startTrafficIn starts producers and consumers in the given vhost. The zero value stands for the
// default vhost.
func startTrafficIn(w *World, vhost api.Vhost, o load.Options) *Traffic {
	for _, n := range w.Nodes() {
		o.URLs = append(o.URLs, n.AMQPURL()+vhost.Name)
	}
	o.Dial = w.dialAsClient
	o.BacklogMax = math.MaxInt // a queue without consumers must not stop the producers
	o.Seed = w.Random("traffic on " + vhost.Name + o.Queues[0].Name).Uint64()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	l, err := load.Start(ctx, o)
	w.Must("start the clients", err)
	w.Cleanup(l.Stop)
	return &Traffic{Load: l, vhost: vhost, world: w}
}

// Groups returns the data groups that these clients need, or nil for all.
func (t *Traffic) Groups() []uint64 { return t.world.groupsNeededBy(t.vhost) }

// AwaitProgress waits for new confirms and deliveries.
func (t *Traffic) AwaitProgress() { t.awaitProgress(t.History.Delivered) }

// awaitProgress waits for new confirms, and for new deliveries as the function counts them.
func (t *Traffic) awaitProgress(countDeliveries func() int64) {
	confirmed, delivered := t.History.Confirmed(), countDeliveries()
	t.world.Await("the clients of /"+t.vhost.Name+" make progress", func() error {
		confirms := t.History.Confirmed() - confirmed
		deliveries := countDeliveries() - delivered
		if min(confirms, deliveries) < int64(min(progressMessages, t.Rate)) {
			return fmt.Errorf("they got %d confirms and %d deliveries", confirms, deliveries)
		}
		return nil
	})
}

// Finish implements Clients. It drains the queues, and checks the history of every message.
func (t *Traffic) Finish() {
	t.StopProducers()
	t.StopConsumers()
	t.applyLimitsOfVhost()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	t.world.Must("drain the queues", t.Drain(ctx))
	t.checkHistory()
}

func (t *Traffic) checkHistory() {
	if twoSites(t.world) {
		t.checkTenures()
	}
	if t.Rules != nil {
		report := t.Mixed()
		t.record(report, report.OK(), report.Examples)
		return
	}
	report := checker.Check(t.History, t.Single)
	t.record(report, report.OK(), report.Examples)
}

func (t *Traffic) record(report fmt.Stringer, ok bool, examples []string) {
	t.world.Eventf("messages of /%s: %v", t.vhost.Name, report)
	if !ok {
		t.world.Errorf("/%s: %v\n%s", t.vhost.Name, report, strings.Join(examples, "\n"))
	}
}
