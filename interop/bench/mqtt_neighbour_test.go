package bench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The neighbour uses the vhost "/", and measures how late its confirms and timers are. It is a process
// of its own, because in the test's process it would wait behind the goroutines of all devices.

// neighbourVariable makes the test binary run as the neighbour. Its value is a node's AMQP URL and
// MQTT address.
const neighbourVariable = "UNDERSTUDY_BENCH_NEIGHBOUR"

const (
	probePause = 10 * time.Millisecond
	probeDelay = 20 * time.Millisecond // a TTL, and the delay of a delayed message
)

// probeKinds are the names of the neighbour's measurements, and of their queues.
var probeKinds = [...]string{"confirm", "dead-letter", "delayed", "will"}

// probe is one measurement of the neighbour.
type probe struct {
	kind         int // an index of probeKinds
	due, arrived time.Time
}

// runNeighbour repeats each kind of probe, and prints the results. It ends the process when its
// standard input has ended and no probe is under way.
func runNeighbour() {
	url, mqtt, _ := strings.Cut(os.Getenv(neighbourVariable), " ")
	ended := make(chan struct{})
	var probes sync.WaitGroup
	for kind, name := range probeKinds {
		try := newProber(url, mqtt, name)
		probes.Go(func() {
			for {
				due := try()
				fmt.Println(kind, due.UnixNano(), time.Now().UnixNano())
				select {
				case <-ended:
					return
				case <-time.After(probePause):
				}
			}
		})
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	close(ended)
	time.AfterFunc(harness.Timeout, func() { check(errors.New("a confirm or a message of the neighbour never arrived")) })
	probes.Wait()
	os.Exit(0)
}

// newProber returns a function that causes one event of the named kind, waits for it, and returns the
// time at which it was due.
func newProber(url, mqtt, name string) func() (due time.Time) {
	conn, err := amqp.Dial(url)
	check(err)
	ch, err := conn.Channel()
	check(err)
	_, err = ch.QueueDeclare(name, true, false, false, false, nil)
	check(err)
	deliveries, err := ch.Consume(name, "", true, false, false, false, nil)
	check(err)
	await := func() {
		if _, open := <-deliveries; !open {
			check(errors.New("the broker has closed the neighbour's connection"))
		}
	}
	timed := func(exchange, key string, headers amqp.Table) func() time.Time {
		return func() time.Time {
			due := time.Now().Add(probeDelay)
			check(ch.Publish(exchange, key, false, false, amqp.Publishing{Headers: headers}))
			await()
			return due
		}
	}
	switch name {
	case "dead-letter":
		_, err = ch.QueueDeclare("expiring", true, false, false, false, amqp.Table{
			"x-message-ttl": probeDelay.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name,
		})
		check(err)
		return timed("", "expiring", nil)
	case "delayed":
		check(ch.ExchangeDeclare(name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
		check(ch.QueueBind(name, "", name, false, nil))
		return timed(name, "", amqp.Table{"x-delay": probeDelay.Milliseconds()})
	case "will":
		check(ch.QueueBind(name, name, "amq.topic", false, nil))
		return func() time.Time {
			c, err := mqttSession{id: name, receiveMaximum: 1, will: name}.connectPatiently(mqtt)
			check(err)
			time.Sleep(probeDelay)
			due := time.Now()
			check(c.Close())
			await()
			return due
		}
	}
	check(ch.Confirm(false))
	return func() time.Time {
		due := time.Now()
		confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{})
		check(err)
		if !confirm.Wait() {
			check(errors.New("the broker has not confirmed the neighbour's message"))
		}
		await()
		return due
	}
}

// startNeighbour starts the neighbour, and waits for a probe of each kind. stop ends it, and returns
// all probes.
func startNeighbour(t *testing.T, n *harness.Node) (stop func() []probe) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), neighbourVariable+"="+n.URL()+" "+n.MQTT)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	lines := bufio.NewScanner(out)
	var probes []probe
	read := func() bool {
		if !lines.Scan() {
			return false
		}
		var kind int
		var due, arrived int64
		_, err := fmt.Sscan(lines.Text(), &kind, &due, &arrived)
		check(err)
		probes = append(probes, probe{kind, time.Unix(0, due), time.Unix(0, arrived)})
		return true
	}
	for seen := map[int]bool{}; len(seen) < len(probeKinds) && read(); {
		seen[probes[len(probes)-1].kind] = true
	}
	var reader sync.WaitGroup
	reader.Go(func() {
		for read() {
		}
	})
	stop = sync.OnceValue(func() []probe {
		_ = in.Close()
		reader.Wait()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the neighbour has failed: %v", err)
		}
		return probes
	})
	t.Cleanup(func() { stop() })
	return stop
}

// longestWaits returns the longest wait of each kind among the probes that overlap a period.
func longestWaits(probes []probe, began, ended time.Time) (waits [len(probeKinds)]time.Duration) {
	for _, p := range probes {
		if p.arrived.After(began) && p.due.Before(ended) {
			waits[p.kind] = max(waits[p.kind], p.arrived.Sub(p.due))
		}
	}
	return waits
}
