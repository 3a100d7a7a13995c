package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var fleetDevices = flag.Int("fleet", 100_000, "the devices of the large fleet, of which 15% stay connected")

const (
	fleetVhost     = "fleet"
	fleetAtOnce    = 256 // devices that start or return at the same time
	fleetStorms    = 3
	fleetGrowthMax = 1.5 // of the CPU time for each device, in a fleet of ten times the size
)

// broadcasts are the topics of the messages to all devices. The first is published at QoS 0, and the
// second at QoS 1. The routing key of the second does not match the key of broadcastFilter.
var broadcasts = [...]string{"all/notice/now", "all/v1.2/now"}

const broadcastFilter = "all/+/now"

// TestALargeFleet takes a fleet of MQTT devices through its life at one node, first at a tenth of its
// size. It prints a Markdown table, and fails if a device costs too much more in the full fleet, or if
// another vhost of the same Raft group waits too long. It runs only with -only=fleet; without -measure
// it is a smoke test with a few devices.
func TestALargeFleet(t *testing.T) {
	if !*measuring && wanted("fleet") {
		runFleet(t, 20)
	}
	if !*measuring || *only == "" || !wanted("fleet") {
		return
	}
	small, large := runFleet(t, *fleetDevices/10), runFleet(t, *fleetDevices)
	var report strings.Builder
	report.WriteString("| Devices | Phase | Seconds | CPU per device, µs | Memory, MB |" + waitsHeading(5))
	for _, p := range slices.Concat(small, large) {
		report.WriteString(p.row())
	}
	fmt.Println(report.String()) // t.Log would indent the table
	for i, p := range large {
		growth := float64(p.cpuEach) / float64(small[i].cpuEach)
		t.Logf("%s: %.2f times the CPU time for each device", p.name, growth)
		if p.compared && growth > fleetGrowthMax {
			t.Errorf("%s: the CPU time for each device has grown more than %.1f times", p.name, fleetGrowthMax)
		}
		p.waits.check(t, p.name)
	}
}

// fleetPhase is the result of one phase in a fleet's life.
type fleetPhase struct {
	name         string
	devices      int  // of the whole fleet
	compared     bool // fleetGrowthMax applies
	began, ended time.Time
	cpuEach      time.Duration
	resident     int // bytes at the end
	waits        waits
}

func (p fleetPhase) row() string {
	return fmt.Sprintf("| %d | %s | %.1f | %d | %d |",
		p.devices, p.name, p.ended.Sub(p.began).Seconds(), p.cpuEach.Microseconds(), p.resident/1e6) + p.waits.cells()
}

// largeFleet is a node with devices that have persistent sessions. The oldest stay connected.
type largeFleet struct {
	mqttBroker
	t         *testing.T
	node      *harness.Node
	devices   int
	connected []*mqttClient
	phases    []fleetPhase
}

// runFleet measures all phases at a new node.
func runFleet(t *testing.T, devices int) []fleetPhase {
	c := harness.Start(t, harness.Options{Direct: true, FrontEnds: true, Args: []string{"--groups=1"}})
	defer c.Stop()
	f := &largeFleet{t: t, node: c.Node(1), devices: devices, connected: make([]*mqttClient, devices*15/100)}
	defer closeAll(f.connected)
	f.addresses = []string{f.node.MQTT}
	f.pids = []int{f.node.Pid()}
	must(t, harness.MakeVhost("http://"+f.node.Admin, fleetVhost))
	stopNeighbour := startNeighbour(t, f.node)

	f.measure("retain", devices, func() { storeRetained(t, f.mqttBroker, fleetVhost, devices) })
	start := f.measure("start", devices, f.start)
	start.compared = true
	returnTime := start.ended.Sub(start.began) * 3 / 4 // a return takes about half as long as a start
	f.measure("clean reconnect", fleetStorms*len(f.connected), f.storms).compared = true
	f.measure("broadcast", devices, f.broadcast)
	expiry := time.Now().Add(returnTime)
	f.measure("return", devices, func() { f.collectAndLeave(expiry) })
	time.Sleep(time.Until(expiry))
	f.measure("expiry", devices, f.awaitExpiry)

	probes := stopNeighbour()
	for i, p := range f.phases {
		f.phases[i].waits = waitsOf(probes, p.began, p.ended)
	}
	return f.phases
}

// measure runs and records a phase in which count devices take part.
func (f *largeFleet) measure(name string, count int, work func()) *fleetPhase {
	p := fleetPhase{name: name, devices: f.devices, began: time.Now()}
	p.cpuEach = f.cpuFor(f.t, work) / time.Duration(count)
	p.ended = time.Now()
	p.resident = residentOf(f.t, f.node.Pid())
	f.t.Logf("%d devices: %s took %.1f s", f.devices, name, p.ended.Sub(p.began).Seconds())
	f.phases = append(f.phases, p)
	return &f.phases[len(f.phases)-1]
}

// connectPatiently is connect for a client that tries again after a failure, as devices do.
func (s mqttSession) connectPatiently(address string) (*mqttClient, error) {
	for began := time.Now(); ; time.Sleep(reconnectDelay) {
		c, err := s.connect(address)
		if err == nil || time.Since(began) > harness.Timeout {
			return c, err
		}
	}
}

func (f *largeFleet) connect(i int, clean bool) (*mqttClient, error) {
	return mqttSession{id: deviceName(i), receiveMaximum: 10, vhost: fleetVhost, clean: clean}.connectPatiently(f.node.MQTT)
}

// startDevice gives a device a new session, subscribes, and receives the device's retained messages.
// Every other device subscribes to the broadcasts at QoS 0.
func (f *largeFleet) startDevice(i int) error {
	c, err := f.connect(i, true)
	if err != nil {
		return err
	}
	state := mqttFilter{"site/+/" + deviceName(i) + "/#", 1}
	commands := mqttFilter{"command/" + deviceName(i) + "/+", 1}
	err = c.subscribe(state, commands, mqttFilter{broadcastFilter, byte(i % 2)})
	if err == nil {
		err = c.receiveNumbers(i*retainedEach, retainedEach)
	}
	if i < len(f.connected) {
		f.connected[i] = c
		return err
	}
	return errors.Join(err, c.leave(time.Hour))
}

func (f *largeFleet) start() { must(f.t, forEach(f.devices, fleetAtOnce, f.startDevice)) }

// storms lets all connected devices drop their connections and start again at the same moment.
func (f *largeFleet) storms() {
	for range fleetStorms {
		must(f.t, forEach(len(f.connected), len(f.connected), func(i int) error {
			_ = f.connected[i].Close()
			return f.startDevice(i)
		}))
	}
}

// broadcast publishes the broadcasts, and waits until the connected devices have them.
func (f *largeFleet) broadcast() {
	c, err := mqttSession{id: "controller", receiveMaximum: 1, vhost: fleetVhost}.connect(f.node.MQTT)
	must(f.t, err)
	defer c.watchdog().Stop()
	for n, topic := range broadcasts {
		c.flags = byte(n) * mqttQoS1
		must(f.t, c.publish(n, topic, numberedPayload(n)))
	}
	must(f.t, c.awaitPuback())
	must(f.t, forEach(len(f.connected), fleetAtOnce, func(i int) error { return f.connected[i].receiveNumbers(0, len(broadcasts)) }))
	must(f.t, c.leave(0))
}

// collectAndLeave lets each absent device resume its session and receive the broadcasts. All devices
// then disconnect, with sessions that expire in the second after the given time.
func (f *largeFleet) collectAndLeave(expiry time.Time) {
	must(f.t, forEach(f.devices, fleetAtOnce, func(i int) error {
		if i < len(f.connected) {
			return f.connected[i].leave(time.Until(expiry))
		}
		c, err := f.connect(i, false)
		if err != nil {
			return err
		}
		if err := c.receiveNumbers(0, len(broadcasts)); err != nil {
			return errors.Join(fmt.Errorf("%s lacks a broadcast: %w", deviceName(i), err), c.Close())
		}
		return c.leave(time.Until(expiry))
	}))
}

// awaitExpiry waits until only the neighbour's queues are left.
func (f *largeFleet) awaitExpiry() {
	harness.Eventually(f.t, func(ctx context.Context) error {
		var overview struct {
			Totals struct{ Queues int } `json:"object_totals"`
		}
		err := f.node.Get(ctx, "/api/overview", &overview)
		if err == nil && overview.Totals.Queues > len(probeKinds)+1 {
			err = fmt.Errorf("%d queues are left", overview.Totals.Queues)
		}
		return err
	})
}
