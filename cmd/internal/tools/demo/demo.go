package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/loopback"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/resume"
)

const (
	demoTimeout    = 110 * time.Second
	demoQueue      = "demo"
	confirmsBefore = 2000 // messages confirmed before the primary is killed
	confirmsAfter  = 1000 // further messages confirmed after the promotion
)

// Run demonstrates a failover, or with traces the trace of one message, and prints each step to
// out. The spans are also sent to the OpenTelemetry collector at endpoint, unless that is empty.
func Run(interruptible context.Context, out io.Writer, traces bool, endpoint string) error {
	ctx, cancel := context.WithTimeout(interruptible, demoTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "understudy-demo-")
	if err != nil {
		return err
	}
	held, err := loopback.Hold(4 * 4)
	if err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	defer held.Release()
	d := &demo{dir: dir, addresses: held.Addresses, out: out, seen: map[string]int{}}
	if traces {
		err = d.trace(ctx, endpoint)
	} else {
		err = d.run(ctx)
	}
	d.stop()
	if err != nil && interruptible.Err() != nil {
		err = errors.New("interrupted; the demo's nodes and files were removed")
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// demo is a primary, a standby and a client.
type demo struct {
	dir       string
	addresses []string // four loopback addresses for each node
	out       io.Writer
	primary   []*node
	standby   []*node
	witness   *http.Server

	published, confirmed atomic.Int64
	resumed              atomic.Bool
	mu                   sync.Mutex
	seen                 map[string]int // deliveries that were not marked as redelivered, by message
	all                  map[string]bool
}

// node is a node that runs as a child process.
type node struct {
	amqp, admin, peer, link string
	client                  adminclient.Client
	cmd                     *exec.Cmd
	data                    string
	args                    []string
	ended                   chan struct{} // closed when the process has gone
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

func (d *demo) run(ctx context.Context) error {
	d.all = map[string]bool{}
	if err := d.start(ctx); err != nil {
		return err
	}
	d.say("a three-node primary, its standby and a witness are running")
	if err := d.protect(ctx); err != nil {
		return err
	}
	s, err := resume.Dial(ctx, d.options())
	if err != nil {
		return err
	}
	work, stop := context.WithCancel(ctx)
	defer stop()
	var clients sync.WaitGroup
	clients.Go(func() { d.publish(work, s) })
	clients.Go(func() { d.consume(work, s) })
	if err := d.await(ctx, "messages are confirmed", func() bool { return d.confirmed.Load() >= confirmsBefore }); err != nil {
		return err
	}
	if err := d.failOver(ctx); err != nil {
		return err
	}
	if err := d.rejoin(ctx); err != nil {
		return err
	}
	stop()
	clients.Wait()
	return d.account(ctx, s)
}

// account waits for the last deliveries and prints the counts of messages.
func (d *demo) account(ctx context.Context, s *resume.Session) error {
	rest, cancel := context.WithCancel(ctx)
	defer cancel()
	var wait sync.WaitGroup
	wait.Go(func() { d.consume(rest, s) })
	_ = d.await(ctx, "everything is consumed", func() bool { return d.missing() == 0 })
	cancel()
	wait.Wait()
	_ = s.Close(ctx)
	d.mu.Lock()
	duplicated := 0
	for _, n := range d.seen {
		if n > 1 {
			duplicated++
		}
	}
	consumed := len(d.seen)
	d.mu.Unlock()
	lost := d.missing()
	d.say("\npublished %d, confirmed %d, consumed %d, lost %d, duplicated %d, session resumed: %v",
		d.published.Load(), d.confirmed.Load(), consumed, lost, duplicated, d.resumed.Load())
	if lost > 0 || duplicated > 0 || !d.resumed.Load() {
		return errors.New("the demo failed: messages were lost or duplicated, or the session did not resume")
	}
	return nil
}

// missing counts confirmed messages that were not consumed.
func (d *demo) missing() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id := range d.all {
		if d.seen[id] == 0 {
			n++
		}
	}
	return n
}

func (d *demo) options() resume.Options {
	o := resume.Options{
		Setup: func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(demoQueue, true, false, false, false, nil)
			return err
		},
		Events: func(e resume.Event) {
			switch e.Kind {
			case resume.Resumed, resume.Promoted:
				d.resumed.Store(true)
				d.say("  client: session %s at %s", e.Kind, e.Address)
			case resume.Lost:
				d.say("  client: connection lost")
			}
		},
	}
	for _, n := range slices.Concat(d.primary, d.standby) {
		o.URLs = append(o.URLs, "amqp://guest:guest@"+n.amqp+"/")
	}
	return o
}

func (d *demo) publish(ctx context.Context, s *resume.Session) {
	p, err := s.Publisher(ctx)
	if err != nil {
		return
	}
	var receipts sync.WaitGroup
	for i := 0; ctx.Err() == nil; i++ {
		id := fmt.Sprint("message ", i)
		r, err := p.Publish(ctx, "", demoQueue, false, amqp.Publishing{MessageId: id, Body: []byte(id)})
		if err != nil {
			break
		}
		d.published.Add(1)
		receipts.Go(func() {
			if r.Wait(context.WithoutCancel(ctx)) == nil {
				d.confirmed.Add(1)
				d.mu.Lock()
				d.all[id] = true
				d.mu.Unlock()
			}
		})
		time.Sleep(time.Millisecond)
	}
	receipts.Wait()
}

func (d *demo) consume(ctx context.Context, s *resume.Session) {
	c, err := s.Consume(ctx, demoQueue, resume.ConsumeOptions{})
	if err != nil {
		return
	}
	defer c.Close()
	for {
		select {
		case m, ok := <-c.Deliveries():
			if !ok {
				return
			}
			d.mu.Lock()
			if d.seen[m.MessageId] == 0 || !m.Redelivered {
				d.seen[m.MessageId]++
			}
			d.mu.Unlock()
			_ = m.Ack(false)
		case <-ctx.Done():
			return
		}
	}
}

// start starts the nodes and waits until they are ready and the standby replicates.
func (d *demo) start(ctx context.Context) error {
	token := filepath.Join(d.dir, "token")
	if err := os.WriteFile(token, []byte("the demo's link token\n"), 0o600); err != nil {
		return err
	}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	d.witness = &http.Server{Handler: witness.NewMemory(), ReadHeaderTimeout: 30 * time.Second}
	go func() { _ = d.witness.Serve(port) }()
	both := []string{"--link-fence-token-file", token, "--witness", "consul+http://" + port.Addr().String() + "/demo"}
	nodes := d.newNodes()
	d.primary = nodes[:3]
	d.standby = nodes[3:]
	var links []string
	for i, n := range d.primary {
		links = append(links, n.link)
		if err := d.startMember(i, append([]string{"--link", n.link}, both...)...); err != nil {
			return err
		}
	}
	args := append(both, "--standby", "--link", d.standby[0].link, "--link-source", strings.Join(links, ","), "--link-token-file", token)
	if err := d.standby[0].start(filepath.Join(d.dir, "standby"), args...); err != nil {
		return err
	}
	return d.await(ctx, "the standby replicates", func() bool {
		var l api.Link
		return d.primaryReady(ctx) && d.standby[0].get(ctx, "/api/link", &l) == nil && len(l.Groups) > 0 &&
			!slices.ContainsFunc(l.Groups, func(g api.LinkGroup) bool { return g.State != "following" })
	})
}

// newNodes returns a node for every four reserved addresses.
func (d *demo) newNodes() (nodes []*node) {
	for a := range slices.Chunk(d.addresses, 4) {
		nodes = append(nodes, &node{amqp: a[0], admin: a[1], peer: a[2], link: a[3]})
	}
	return nodes
}

// startMember starts the primary's node with index i, with args as additional flags.
func (d *demo) startMember(i int, args ...string) error {
	var members []string
	for j, n := range d.primary {
		members = append(members, fmt.Sprintf("%d=%s", j+1, n.peer))
	}
	args = append(args, "--node-id", fmt.Sprint(i+1), "--cluster", strings.Join(members, ","))
	return d.primary[i].start(filepath.Join(d.dir, fmt.Sprint("node", i+1)), args...)
}

// primaryReady reports whether every node of the primary serves clients.
func (d *demo) primaryReady(ctx context.Context) bool {
	return !slices.ContainsFunc(d.primary, func(n *node) bool { return n.get(ctx, "/health/ready", nil) != nil })
}

// start runs the node with the given data directory.
func (n *node) start(data string, args ...string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	n.client = adminclient.Client{URL: "http://" + n.admin, User: "guest:guest", Timeout: demoTimeout}
	n.data = data
	n.args = args
	n.cmd = exec.Command(program,
		append([]string{"serve", "--data", data, "--amqp", n.amqp, "--admin", n.admin, "--peer", n.peer}, args...)...)
	n.cmd.SysProcAttr = process.ChildAttributes()
	if err := n.cmd.Start(); err != nil {
		return err
	}
	cmd, ended := n.cmd, make(chan struct{})
	n.ended = ended
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	return nil
}

// get sends a GET request to the node's admin API, and decodes the response into v unless v is nil.
func (n *node) get(ctx context.Context, path string, v any) error {
	body, err := n.client.Ask(ctx, http.MethodGet, path, nil)
	if err != nil || v == nil {
		return err
	}
	return json.Unmarshal(body, v)
}

func (d *demo) await(ctx context.Context, what string, is func() bool) error {
	progress := console.Reporter{Out: os.Stderr, Terminal: console.IsScreen(os.Stderr)}
	defer progress.Start(func() string { return "waiting until " + what })()
	for !is() {
		if !task.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("timed out waiting until %s: check that this host is not overloaded", what)
		}
	}
	return nil
}

// stop kills the nodes and waits for them, so that their directories can be removed.
func (d *demo) stop() {
	for _, n := range slices.Concat(d.primary, d.standby) {
		if n.ended != nil {
			_ = n.cmd.Process.Signal(syscall.SIGKILL)
			<-n.ended
		}
	}
	if d.witness != nil {
		_ = d.witness.Close()
	}
}
