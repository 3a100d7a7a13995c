//go:build interop

package witness

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// Each library has a program "worker NAME SECONDS". Its whole configuration is AMQP_URLS, NAME as
// the connection name or client id, and SECONDS as the heartbeat and the connect timeout. It
// publishes 1, 2, 3 and so on to NAME.out, each until it is confirmed. It consumes NAME.in without
// acknowledging, and prints "held BODY", with " again" for a redelivery. On the message "finish" it
// acknowledges everything, stops publishing and prints "confirmed COUNT".

const (
	clientsDirectory = "../../clients/"
	heldEach         = 20
	// control names a consumer and its queue. The policy that gives clients named sessions does not
	// match it.
	control       = "control"
	sessionPolicy = `{"session":"connection-name","session-expiry":600,"session-dedup":"message-id","session-user":"^guest$"}`
)

// TestTheClientLibrariesInstall also runs before the long tests, whose namespace has no network.
func TestTheClientLibrariesInstall(t *testing.T) {
	upgrade.Previous(t).Binary(t)
	programs.Pika(t)
	programs.Maven(t, clientsDirectory+"java/programs/pom.xml")
	programs.Maven(t, clientsDirectory+"javav10/programs/pom.xml")
}

func TestFourLibrariesSurviveASiteLossByConfigurationAlone(t *testing.T) {
	libraries := map[string]programs.Client{
		"app-pika": pikaWorker(t), "app-go": goWorker(t),
		"app-java": javaWorker(t, "java", "Worker"), "app-jms": javaWorker(t, "javav10", "JmsWorker"),
	}
	r := pair(t, startEtcd)
	r.must(first, "policies", "set", "apps", "^app-", "--apply-to", "connections", sessionPolicy)
	ch, workers := r.observe(first), map[string]*programs.Program{}
	for name, library := range libraries {
		workers[name] = r.startWorker(ch, library, name)
	}
	for name, p := range workers {
		p.Says(heldLines("")...)
		r.awaitGrowth(ch, name+".out")
	}
	r.declare(ch, control)
	r.send(ch, control, "unprotected")
	if _, found, err := ch.Get(control, false); !found {
		t.Fatalf("the control consumer received nothing: %v", err)
	}
	r.awaitProtected()

	// The client programs may reach the promoted standby only after a competing consumer has connected
	// there, and has received the one delivery that no session protects.
	r.net.isolate(second, clients)
	r.net.isolate(first, second, third, clients)
	rival := r.observe(second)
	stolen := map[string]<-chan amqp.Delivery{}
	for name := range workers {
		stolen[name] = r.consume(rival, name+".in")
	}
	select {
	case d := <-r.consume(rival, control):
		if string(d.Body) != "unprotected" {
			t.Fatalf("the rival received %q from the control queue", d.Body)
		}
	case <-time.After(harness.Timeout):
		t.Fatal("the delivery without a session was not requeued")
	}
	r.net.connect(second, clients)

	for name, p := range workers {
		t.Log("waiting for", name)
		p.Says(heldLines(" again")...)
		r.awaitGrowth(rival, name+".out")
		check(t, rival.Cancel(name+".in", false))
		for d := range stolen[name] {
			t.Errorf("another consumer received message %s of %s", d.Body, name)
		}
		r.finishWorker(rival, p, name)
	}
}

func pikaWorker(t *testing.T) programs.Client {
	python := programs.Pika(t)
	return func(program string, args ...string) *exec.Cmd {
		cmd := python(program, args...)
		cmd.Dir = clientsDirectory + "pika"
		return cmd
	}
}

func goWorker(t *testing.T) programs.Client {
	binary := filepath.Join(t.TempDir(), "worker")
	run(t, "go", "build", "-o", binary, clientsDirectory+"amqp091go/programs/worker")
	return func(_ string, args ...string) *exec.Cmd { return exec.Command(binary, args...) }
}

// javaWorker compiles one class of a Java library's test programs.
func javaWorker(t *testing.T, family, class string) programs.Client {
	const quickStart = "-XX:TieredStopAtLevel=1"
	sources, classes := clientsDirectory+family+"/programs/", t.TempDir()
	path := classes + ":" + programs.Maven(t, sources+"pom.xml")
	run(t, "javac", "-J"+quickStart, "-proc:none", "-Xlint:all,-try,-classfile", "-Werror", "-cp", path, "-d", classes,
		sources+class+".java", sources+"Broker.java")
	return func(_ string, args ...string) *exec.Cmd {
		return exec.Command("java", append([]string{quickStart, programs.JavaNativeAccess, "-cp", path, class}, args...)...)
	}
}

// startWorker fills a worker's queue, and starts the worker with the addresses of both sites.
func (r *rig) startWorker(ch *amqp.Channel, library programs.Client, name string) *programs.Program {
	r.declare(ch, name+".in")
	r.declare(ch, name+".out")
	for n := range heldEach {
		r.send(ch, name+".in", strconv.Itoa(n))
	}
	var urls []string
	for p := first; p <= second; p++ {
		for _, n := range r.sites[p].Members() {
			urls = append(urls, n.URL())
		}
	}
	const heartbeat = "2"
	return library.Start(r.t, []string{"AMQP_URLS=" + strings.Join(urls, ",")}, "worker", name, heartbeat)
}

func heldLines(suffix string) (lines []string) {
	for n := range heldEach {
		lines = append(lines, fmt.Sprintf("held %d%s", n, suffix))
	}
	return lines
}

// finishWorker checks that a worker's acknowledgements empty its queue, and that every message that
// was confirmed to it is stored once, in order.
func (r *rig) finishWorker(ch *amqp.Channel, p *programs.Program, name string) {
	r.send(ch, name+".in", "finish")
	line, _ := p.Line()
	confirmed, err := strconv.Atoi(strings.TrimPrefix(line, "confirmed "))
	if err != nil {
		r.t.Fatalf("%s printed %q instead of its number of confirms", name, line)
	}
	if stored := r.ready(ch, name+".out"); stored != confirmed {
		r.t.Fatalf("%s has %d confirms, and %d messages are stored", name, confirmed, stored)
	}
	out := r.consume(ch, name+".out")
	for n := 1; n <= confirmed; n++ {
		if d := <-out; string(d.Body) != strconv.Itoa(n) {
			r.t.Fatalf("message %d of %s is %q", n, name, d.Body)
		}
	}
	harness.Eventually(r.t, func(ctx context.Context) error {
		q, err := r.node(second).Queue(ctx, name+".in")
		if err == nil && q.Messages != 0 {
			err = fmt.Errorf("%s left %d ready and %d unacknowledged messages", name, q.Ready, q.Unacked)
		}
		return err
	})
	r.t.Logf("%s kept %d deliveries and %d confirmed messages", name, heldEach, confirmed)
}

// observe opens a channel without a session once a site serves, from an address that is never cut.
func (r *rig) observe(p party) *amqp.Channel {
	from := r.net.address(clients, 2)
	run(r.t, "ip", "addr", "replace", from+"/32", "dev", fmt.Sprintf("tun%d-%d", r.net.subnet, clients), "scope", "global")
	dialer := net.Dialer{Timeout: 2 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	var c *amqp.Connection
	harness.Eventually(r.t, func(context.Context) (err error) {
		c, err = amqp.DialConfig(r.node(p).URL(), amqp.Config{Dial: dialer.Dial, Heartbeat: time.Minute})
		return err
	})
	r.t.Cleanup(func() { _ = c.CloseDeadline(time.Now().Add(time.Second)) })
	ch, err := c.Channel()
	check(r.t, err)
	check(r.t, ch.Confirm(false))
	return ch
}

func (r *rig) declare(ch *amqp.Channel, queue string) {
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	check(r.t, err)
}

func (r *rig) send(ch *amqp.Channel, queue, body string) {
	pending, err := ch.PublishWithDeferredConfirm("", queue, false, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, ContentType: "text/plain", Body: []byte(body)})
	check(r.t, err)
	if !pending.Wait() {
		r.t.Fatalf("message %s to %s was not confirmed", body, queue)
	}
}

// consume starts a consumer whose tag is the queue's name.
func (r *rig) consume(ch *amqp.Channel, queue string) <-chan amqp.Delivery {
	in, err := ch.Consume(queue, queue, true, false, false, false, nil)
	check(r.t, err)
	return in
}

func (r *rig) ready(ch *amqp.Channel, queue string) int {
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	check(r.t, err)
	return q.Messages
}

// awaitGrowth waits for two more messages in a queue, so that its publisher has had a confirm.
func (r *rig) awaitGrowth(ch *amqp.Channel, queue string) {
	before := r.ready(ch, queue)
	harness.Eventually(r.t, func(context.Context) error {
		if r.ready(ch, queue) < before+2 {
			return fmt.Errorf("nothing is published to %s", queue)
		}
		return nil
	})
}

// connect lets packets pass again between two parts of the test network, such as a site and the
// clients.
func (n *network) connect(a, b party) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cut, [2]party{a, b})
	delete(n.cut, [2]party{b, a})
}
