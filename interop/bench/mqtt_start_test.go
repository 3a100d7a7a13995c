package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// retainedEach is the number of retained messages of each device.
const retainedEach = 5

// TestMQTTFleetStart prints a Markdown table of the CPU time that Understudy and Mosquitto use for
// a device that connects, subscribes with a wildcard, and gets one retained message. Each figure
// comes from a new broker. Without -measure it is a smoke test with a few devices.
func TestMQTTFleetStart(t *testing.T) {
	if !wanted("mqtt") {
		return
	}
	understudy := func(t *testing.T) mqttBroker {
		b, _ := startUnderstudyMQTT(t, 1)
		return b
	}
	if !*measuring {
		startCost(t, understudy, 10, 2)
		return
	}
	const devices = 4000
	var report strings.Builder
	report.WriteString("| Devices that start at once | Understudy, CPU µs | Mosquitto, CPU µs | Ratio |\n|---|---|---|---|\n")
	for _, atOnce := range []int{devices, 64, 1} {
		t.Run(fmt.Sprint("at-once=", atOnce), func(t *testing.T) {
			var ours, theirs []time.Duration
			for range *rounds {
				ours = append(ours, startCost(t, understudy, devices, atOnce))
				theirs = append(theirs, startCost(t, startMosquitto, devices, atOnce))
			}
			t.Logf("Understudy %v, Mosquitto %v", ours, theirs)
			a, b := medianTime(ours).Microseconds(), medianTime(theirs).Microseconds()
			fmt.Fprintf(&report, "| %d | %d | %d | %.1f |\n", atOnce, a, b, float64(a)/float64(b))
		})
	}
	fmt.Println(report.String()) // t.Log would indent the table
}

// startCost returns a new broker's CPU time for the start of each device.
func startCost(t *testing.T, start func(*testing.T) mqttBroker, devices, atOnce int) time.Duration {
	b := start(t)
	clients := make([]*mqttClient, devices)
	defer func() {
		b.stop()
		closeAll(clients)
	}()
	storeRetained(t, b, "", devices)
	return b.cpuFor(t, func() {
		must(t, forEach(devices, atOnce, func(i int) (err error) {
			s := mqttSession{id: deviceName(i), receiveMaximum: 10, clean: true}
			if clients[i], err = s.connect(b.address(0)); err != nil {
				return err
			}
			if err := clients[i].subscribe(mqttFilter{"site/+/" + deviceName(i) + "/k0", 0}); err != nil {
				return err
			}
			return clients[i].receiveNumbers(i*retainedEach, 1)
		}))
	}) / time.Duration(devices)
}

func deviceName(i int) string { return fmt.Sprintf("dev%06d", i) }

func closeAll(clients []*mqttClient) {
	for _, c := range clients {
		if c != nil {
			_ = c.Close()
		}
	}
}

// storeRetained publishes the retained messages of all devices, which are spread over four sites.
func storeRetained(t *testing.T, b mqttBroker, vhost string, devices int) {
	c, err := mqttSession{id: "provisioner", receiveMaximum: 1, vhost: vhost}.connect(b.address(0))
	must(t, err)
	c.flags |= mqttRetain
	const window = 500
	total := devices * retainedEach
	for first := 0; first < total; first += window {
		end := min(first+window, total)
		watchdog := c.watchdog()
		for n := first; n < end; n++ {
			i := n / retainedEach
			must(t, c.publish(n, fmt.Sprintf("site/s%d/%s/k%d", i%4, deviceName(i), n%retainedEach), numberedPayload(n)))
		}
		for range end - first {
			must(t, c.awaitPuback())
		}
		watchdog.Stop()
	}
	must(t, c.leave(0))
}

// receiveNumbers receives count messages, which must have consecutive numbers.
func (c *mqttClient) receiveNumbers(first, count int) (err error) {
	defer c.watchdog().Stop()
	for n := first; n < first+count && err == nil; n++ {
		err = c.receiveNumber(n)
	}
	return err
}

// cpuFor returns the CPU time that the broker uses while work runs.
func (b mqttBroker) cpuFor(t *testing.T, work func()) time.Duration {
	before, err := b.spent()
	must(t, err)
	work()
	after, err := b.spent()
	must(t, err)
	return after.cpu - before.cpu
}
