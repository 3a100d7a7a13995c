package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	idleClients = flag.Int("idle-clients", 15_000, "the idle MQTT clients of Understudy; other brokers get up to 2,000")
	idleTime    = flag.Duration("idle-time", time.Minute, "how long MQTT clients are idle before the memory is measured")
)

const (
	// othersIdleClients is lower than -idle-clients so that all clients fit into a limit of 20,000
	// open files.
	othersIdleClients = 2000
	deviceKeepAlive   = time.Minute
	reconnectDelay    = time.Second
)

// TestMQTTIdleClients measures the memory for subscribed clients that only send pings, all at one
// node. It then kills that node of Understudy, and times the clients' return at the other two.
// Without -measure it is a smoke test with a few clients.
func TestMQTTIdleClients(t *testing.T) {
	if !wanted("mqtt") {
		return
	}
	count := 10
	var idle time.Duration
	if *measuring {
		count = *idleClients
		idle = *idleTime
	}
	var fleets []*fleet
	for _, b := range startOtherMQTT(t, 1) {
		fleets = append(fleets, connectFleet(t, b, min(count, othersIdleClients)))
	}
	cluster, members := startUnderstudyMQTT(t, 3)
	devices := connectFleet(t, cluster, count)
	loadgen.Wait(t.Context(), idle)
	for _, f := range append([]*fleet{devices}, fleets...) {
		t.Logf("%s: after %v, each node has %.1f kB per client", f.name, idle, f.kilobytesEach(t))
		f.stopPings()
	}
	for _, f := range fleets {
		f.stop()
	}
	killed := time.Now()
	members[0].Kill9()
	times := devices.resume(t, killed)
	t.Logf("%s: after the kill, the first client has its session in %.1f s, half in %.1f s, and all %d in %.1f s",
		cluster.name, slices.Min(times).Seconds(), medianTime(times).Seconds(), count, slices.Max(times).Seconds())
	devices.messageEach(t)
	t.Logf("%s: %.1f s after the kill, every client has received a new message", cluster.name, time.Since(killed).Seconds())
}

// fleet is a broker's idle clients. Each subscribes to a topic of its own.
type fleet struct {
	mqttBroker
	clients   []*mqttClient
	before    []int // each node's resident bytes without the clients
	stopPings func()
}

func deviceSession(i int) mqttSession {
	return mqttSession{id: fmt.Sprint("device-", i), receiveMaximum: 10, keepAlive: deviceKeepAlive}
}

func deviceTopic(i int) string { return fmt.Sprintf("devices/%d/commands", i) }

// connectFleet connects clients to the broker's first node.
func connectFleet(t *testing.T, b mqttBroker, count int) *fleet {
	f := &fleet{mqttBroker: b, clients: make([]*mqttClient, count)}
	for _, pid := range b.pids {
		f.before = append(f.before, residentOf(t, pid))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var pingers errgroup.Group
	f.stopPings = func() {
		cancel()
		must(t, pingers.Wait())
	}
	began := time.Now()
	must(t, forEach(count, 64, func(i int) (err error) {
		if f.clients[i], err = deviceSession(i).open(t, b.address(0), deviceTopic(i)); err == nil {
			pingers.Go(func() error { return f.clients[i].keepAlive(ctx) })
		}
		return err
	}))
	t.Logf("%s: %d clients have subscribed in %.1f s, and each node has %.1f kB per client",
		b.name, count, time.Since(began).Seconds(), f.kilobytesEach(t))
	return f
}

// keepAlive sends pings until ctx ends. The first one comes at a random time, as in a fleet that
// has run for long.
func (c *mqttClient) keepAlive(ctx context.Context) error {
	for pause := rand.N(deviceKeepAlive); task.Sleep(ctx, pause); pause = deviceKeepAlive {
		if _, err := c.request(mqttPingreq, mqttPingresp); err != nil {
			return err
		}
	}
	return nil
}

// kilobytesEach returns the growth of each node's resident memory, divided by the number of
// clients.
func (f *fleet) kilobytesEach(t *testing.T) (byNode []float64) {
	for i, pid := range f.pids {
		byNode = append(byNode, float64(residentOf(t, pid)-f.before[i])/1000/float64(len(f.clients)))
	}
	return byNode
}

// residentOf returns the resident bytes of a process and its children.
func residentOf(t *testing.T, pid int) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if errors.Is(err, os.ErrNotExist) { // a child has exited
		return 0
	}
	must(t, err)
	var size, pages int
	_, err = fmt.Sscan(string(text), &size, &pages)
	must(t, err)
	sum := pages * os.Getpagesize()
	for _, child := range childrenOf(pid) {
		sum += residentOf(t, child)
	}
	return sum
}

// resume connects all clients at once to the surviving nodes, and returns the time from the kill
// to each client's CONNACK.
func (f *fleet) resume(t *testing.T, killed time.Time) []time.Duration {
	survivors := f.addresses[1:]
	times := make([]time.Duration, len(f.clients))
	must(t, forEach(len(f.clients), len(f.clients), func(i int) error {
		_ = f.clients[i].Close()
		for attempt := 0; ; attempt++ {
			c, err := deviceSession(i).open(t, survivors[(i+attempt)%len(survivors)])
			times[i] = time.Since(killed)
			switch {
			case err == nil && c.present:
				f.clients[i] = c
				return nil
			case err == nil:
				return fmt.Errorf("client %d has lost its session", i)
			case times[i] > harness.Timeout:
				return err
			}
			loadgen.Wait(t.Context(), reconnectDelay)
		}
	}))
	return times
}

// messageEach checks that every client still has its subscription.
func (f *fleet) messageEach(t *testing.T) {
	publisher, err := mqttSession{id: "controller", receiveMaximum: 1}.open(t, f.address(1))
	must(t, err)
	defer publisher.watchdog().Stop()
	for i := range f.clients {
		if i >= mqttWindow {
			must(t, publisher.awaitPuback())
		}
		must(t, publisher.publish(i, deviceTopic(i), numberedPayload(i)))
	}
	for i, c := range f.clients {
		watchdog := c.watchdog()
		must(t, c.receiveNumber(i))
		watchdog.Stop()
	}
}
