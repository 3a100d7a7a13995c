package bench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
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
	// connectRoundTrips is how often a client waits for the node while it connects and closes again.
	connectRoundTrips = 5
)

// probeKinds are the names of the neighbour's measurements, and of their queues.
var probeKinds = [...]string{"confirm", "dead-letter", "delayed", "will", "connect"}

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
	case "connect":
		return func() time.Time {
			due := time.Now()
			c, err := amqp.Dial(url)
			for err != nil && time.Since(due) < harness.Timeout { // the node may be at its limit of open files
				time.Sleep(reconnectDelay)
				c, err = amqp.Dial(url)
			}
			check(err)
			check(c.Close())
			return due
		}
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

// waits is what the neighbour has measured in a period.
type waits struct {
	confirm time.Duration                  // the 99th percentile
	longest [len(probeKinds)]time.Duration // of each kind
}

// waitsOf sums up the probes that overlap a period. A late confirm also stands for those that were due meanwhile, because
// a stall would otherwise count only once.
func waitsOf(probes []probe, began, ended time.Time) (w waits) {
	var confirms []time.Duration
	for _, p := range probes {
		if !p.arrived.After(began) || !p.due.Before(ended) {
			continue
		}
		wait := p.arrived.Sub(p.due)
		w.longest[p.kind] = max(w.longest[p.kind], wait)
		for ; probeKinds[p.kind] == "confirm" && wait > 0; wait -= probePause {
			confirms = append(confirms, wait)
		}
	}
	if len(confirms) > 0 {
		slices.Sort(confirms)
		w.confirm = confirms[len(confirms)*99/100]
	}
	return w
}

// waitsHeading ends the heading of a Markdown table that has so many columns before those of waits.
func waitsHeading(columns int) string {
	return " Confirm p99, ms | Longest wait, ms: " + strings.Join(probeKinds[:], " | ") + " |\n" +
		strings.Repeat("|---", columns+1+len(probeKinds)) + "|\n"
}

// cells ends a row of that table.
func (w waits) cells() string {
	cells := fmt.Sprintf(" %d |", w.confirm.Milliseconds())
	for _, wait := range w.longest {
		cells += fmt.Sprintf(" %d |", wait.Milliseconds())
	}
	return cells + "\n"
}

// check fails the test if the neighbour has waited too long during the named activity.
func (w waits) check(t *testing.T, during string) {
	for kind, wait := range w.longest {
		goal := tenantGoal
		if probeKinds[kind] == "connect" {
			goal *= connectRoundTrips
		}
		if wait > goal {
			t.Errorf("%s: the other vhost has waited %v for a %s", during, wait, probeKinds[kind])
		}
	}
}
