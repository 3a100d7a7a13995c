package bench

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/bench -count=1 -timeout 40m -v -args -measure [-duration=10s] [-only=NAME]
// [-url=URL,... [-pid=PID]]
var (
	measuring = flag.Bool("measure", false, "measure all loads for -duration each")
	duration  = flag.Duration("duration", 10*time.Second, "measured time per load")
	only      = flag.String("only", "", "only the loads of these names, with commas between them")
	urls      = flag.String("url", "",
		"measure the broker that serves at these amqp:// URLs, with quorum queues, instead of nodes of ours")
	rabbit     = flag.Bool("rabbitmq", false, "measure the RabbitMQ that is installed, with quorum queues, instead of nodes of ours")
	withRabbit = flag.Bool("with-rabbitmq", true, "measure RabbitMQ too under the conditions that it can meet")
	pid        = flag.Int("pid", 0, "the process whose processor time is that broker's")
)

func TestMain(m *testing.M) {
	if os.Getenv(baselineVariable) != "" {
		serveBaseline()
	}
	if os.Getenv(neighbourVariable) != "" {
		runNeighbour()
	}
	flag.Parse()
	os.Exit(harness.Main(m))
}

// loads are what `make bench` measures.
var loads = []load{
	{name: "lib", nodes: 1, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "lib-4096", nodes: 1, queues: 1, bytes: 4096, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "lib-500", nodes: 1, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 500},
	{name: "raw", nodes: 1, raw: true, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "raw10", nodes: 1, raw: true, v10: true, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "raw-4", nodes: 1, raw: true, queues: 4, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "lib10", nodes: 1, v10: true, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "lib3", nodes: 3, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "lib3-500", nodes: 3, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 500},
	{name: "raw3", nodes: 3, raw: true, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "raw10-3", nodes: 3, raw: true, v10: true, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "raw3-4", nodes: 3, raw: true, queues: 4, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 100},
	{name: "64KiB", nodes: 1, queues: 1, bytes: 64 << 10, window: 100, prefetch: 100, ackEvery: 1},
	{name: "64KiB-3", nodes: 3, queues: 1, bytes: 64 << 10, window: 100, prefetch: 100, ackEvery: 1},
	{name: "1MiB", nodes: 1, queues: 1, bytes: 1 << 20, window: 10, prefetch: 10, ackEvery: 1},
	{name: "1MiB-3", nodes: 3, queues: 1, bytes: 1 << 20, window: 10, prefetch: 10, ackEvery: 1},
	{name: "5000-clients", nodes: 1, queues: 2500, bytes: 256, window: 10, prefetch: 100, ackEvery: 1, rate: 2},
	{name: "5000-clients-3", nodes: 3, queues: 2500, bytes: 256, window: 10, prefetch: 100, ackEvery: 1, rate: 2},
	{name: "10000-queues", nodes: 1, queues: 10_000, share: 500, bytes: 256, window: 100, prefetch: 100, ackEvery: 1, rate: 500},
	{name: "10000-queues-3", nodes: 3, queues: 10_000, share: 500, bytes: 256, window: 100, prefetch: 100, ackEvery: 1, rate: 500},
	{name: "100000-queues", nodes: 1, queues: 100_000, share: 5000, bytes: 256, window: 100, prefetch: 100, ackEvery: 1, rate: 250},
	{name: "fan-out", nodes: 1, queues: 1000, share: 250, fanout: true, bytes: 256, window: 2, prefetch: 100, ackEvery: 1},
	{name: "fan-out-3", nodes: 3, queues: 1000, share: 250, fanout: true, bytes: 256, window: 2, prefetch: 100, ackEvery: 1},
	{name: "half", nodes: 1, queues: 1, halved: true, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "half-3", nodes: 3, queues: 1, halved: true, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
}

// TestLoadsRunToTheirEnd runs each kind of load generator briefly. With -measure it runs all loads
// for the full duration.
func TestLoadsRunToTheirEnd(t *testing.T) {
	few := load{name: "few", nodes: 1, queues: 6, share: 3, fanout: true, halved: true, bytes: 256, window: 10, prefetch: 10, ackEvery: 1}
	chosen := []load{loads[0], loads[3], loads[4], few}
	warmup := 200 * time.Millisecond
	lasts := 500 * time.Millisecond
	if *measuring {
		chosen, warmup, lasts = loads, 3*time.Second, *duration
	}
	for _, l := range chosen {
		if !wanted(l.name) {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			b := begin(t, &l)
			if l.halved {
				f, err := measure(b, l, warmup, lasts)
				if err != nil {
					t.Fatal(err)
				}
				l.rate = max(1, int(f.publishRate/2)/l.producers())
			}
			f, err := measure(b, l, warmup, lasts)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%-8s %d nodes %d queues %4d bytes: %s", l.name, l.nodes, l.queues, l.bytes, f)
		})
	}
}

// begin starts the broker that a load needs, or returns the running broker that -url names.
func begin(t *testing.T, l *load) broker {
	if *urls == "" && !*rabbit {
		return ours(t, l.nodes)
	}
	if l.arguments = quorum; *rabbit {
		return rabbitMQ(t, l.nodes)
	}
	b := other{urls: strings.Split(*urls, ",")}
	if *pid != 0 {
		b.pids = []int{*pid}
	}
	return b
}

func wanted(name string) bool { return *only == "" || slices.Contains(strings.Split(*only, ","), name) }

func ours(t *testing.T, n int) nodes {
	return nodes{harness.Start(t, harness.Options{Nodes: n, Direct: true})}
}

func rabbitMQ(t *testing.T, n int) (b other) {
	for _, r := range harness.StartRabbitMQs(t, n) {
		b.urls, b.pids = append(b.urls, r.URL), append(b.pids, r.Pid())
	}
	return b
}

func named(name string) load {
	return loads[slices.IndexFunc(loads, func(l load) bool { return l.name == name })]
}

func TestAStallInOneRoundOfThreeShowsInTheLatencies(t *testing.T) {
	quick := slices.Repeat([]time.Duration{time.Millisecond}, 50)
	stalled := append(slices.Repeat([]time.Duration{time.Second}, 5), quick...)
	got := confirmsOf([]figures{{confirm: percentilesOf(quick)}, {confirm: percentilesOf(stalled)}, {confirm: percentilesOf(quick)}})
	if got.p50 != 1 || got.p99 != 1000 {
		t.Errorf("got %v", got)
	}
}
