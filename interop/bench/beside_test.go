package bench

import (
	"math"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// besideLoads are compared unless -only names others. RabbitMQ takes minutes to declare the queues of those that have thousands.
var besideLoads = []string{"64KiB", "64KiB-3", "1MiB", "1MiB-3", "half", "half-3"}

// go test ./interop/bench -run Beside -count=1 -timeout 90m -v -args -measure [-rounds=5] [-only=NAME,...]
//
// TestBesideOthers puts a load on our nodes, on a null broker and on RabbitMQ in turn. Without -measure it shows that the null broker can be measured.
func TestBesideOthers(t *testing.T) {
	if !*measuring {
		for _, fanout := range []bool{false, true} {
			l := load{name: "few", null: true, queues: 6, share: 3, fanout: fanout, bytes: 200 << 10, window: 10, prefetch: 10, ackEvery: 1}
			_, err := measure(startNull(t, "0-9-1"), l, 0, 100*time.Millisecond)
			must(t, err)
		}
		return
	}
	for _, l := range loads {
		if wanted(l.name) && !l.v10 && (*only != "" || slices.Contains(besideLoads, l.name)) {
			t.Run(l.name, func(t *testing.T) { beside(t, l) })
		}
	}
}

func beside(t *testing.T, l load) {
	null, rabbit := &side{name: "null", broker: startNull(t, "0-9-1"), load: l}, &side{name: "RabbitMQ", broker: rabbitMQ(t, l.nodes), load: l}
	null.load.null, rabbit.load.arguments = true, quorum
	all := sides{null, {name: "ours", against: "null RabbitMQ", broker: ours(t, l.nodes), load: l}, rabbit}
	once := func(s *side) figures {
		f, err := measure(s.broker, s.load, time.Second, *duration/2)
		must(t, err)
		must(t, s.load.arrange(s.broker.URLs()[0], s.load.purge))
		return f
	}
	if l.halved { // latencies compare at the same rate only
		slowest := math.Inf(1)
		for _, s := range all {
			slowest = min(slowest, once(s).consumeRate)
		}
		for _, s := range all {
			s.load.rate = max(1, int(slowest/2)/l.producers())
		}
	}
	for range *rounds {
		for _, s := range all {
			s.rounds = append(s.rounds, once(s))
		}
	}
	t.Logf("%s, %d rounds:%v", l.name, *rounds, all)
	for _, s := range all {
		t.Logf("%-9s confirm %v", s.name, medians(s.rounds).confirm)
	}
}

// purge takes away what a round has left, which the next one would count as its own.
func (l load) purge(ch *amqp.Channel) (err error) {
	for i := 0; i < l.queues && err == nil; i++ {
		_, err = ch.QueuePurge(l.queue(i), i < l.queues-1)
	}
	return err
}
