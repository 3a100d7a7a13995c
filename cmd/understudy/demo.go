package main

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
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/cmd/loopback"
	"github.com/understudy-mq/understudy/session/resume"
)

const (
	demoTimeout = 110 * time.Second
	demoQueue   = "demo"
	demoBefore  = 2000 // messages confirmed before the primary is killed
	demoAfter   = 1000 // and after the promotion
)

func demoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate an automatic failover on this host: a site fails, a session resumes, the site rejoins",
		Long: `Start a three-node primary, a standby and a stand-in for the witness on free loopback ports, with data in
a temporary directory. A client with a session publishes and consumes. Then all nodes of the primary are
killed. With no command, the standby takes over and the client resumes. The killed nodes start again and
rejoin as the standby. The last line counts lost and duplicated messages. The demo takes less than two
minutes and removes its files.

With --trace, start three nodes and trace one message whose consumer's node is killed. The demo prints
the OpenTelemetry spans that the nodes exported; --otlp-endpoint also sends them to a collector.`,
		Args: arguments(cobra.NoArgs),
	}
	traces := cmd.Flags().Bool("trace", false, "trace one message through a node failure")
	endpoint := cmd.Flags().String("otlp-endpoint", "",
		"with --trace: URL of a collector that also receives the spans, such as http://127.0.0.1:4318")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *endpoint != "" && !*traces {
			return usageError{errors.New("--otlp-endpoint requires --trace")}
		}
		interruptible, over := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer over()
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
		d := &demo{dir: dir, addresses: held.Addresses, out: cmd.OutOrStdout(), seen: map[string]int{}}
		if *traces {
			err = d.trace(ctx, *endpoint)
		} else {
			err = d.run(ctx)
		}
		d.stop()
		if err != nil && interruptible.Err() != nil {
			err = errors.New("interrupted; the demo's nodes and files were removed")
		}
		return errors.Join(err, os.RemoveAll(dir))
	}
	return cmd
}

// demo is a primary, a standby and a client.
type demo struct {
	dir       string
	addresses []string // four for each node
	out       io.Writer
	source    []*demoNode
	other     []*demoNode
	witness   *http.Server

	published, confirmed atomic.Int64
	resumed              atomic.Bool
	mu                   sync.Mutex
	seen                 map[string]int // deliveries that were not marked as redelivered, by message
	all                  map[string]bool
}

// demoNode is a node that runs as a child process.
type demoNode struct {
	amqp, admin, peer, link string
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
	if err := d.await(ctx, "messages are confirmed", func() bool { return d.confirmed.Load() >= demoBefore }); err != nil {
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
	for _, n := range append(append([]*demoNode{}, d.source...), d.other...) {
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
	d.witness = &http.Server{Handler: witness.NewMemory(), ReadHeaderTimeout: callTimeout}
	go func() { _ = d.witness.Serve(port) }()
	both := []string{"--link-fence-token-file", token, "--witness", "consul+http://" + port.Addr().String() + "/demo"}
	var members, links []string
	for i := range 4 {
		n := &demoNode{}
		for j, a := range []*string{&n.amqp, &n.admin, &n.peer, &n.link} {
			*a = d.addresses[4*i+j]
		}
		if i == 3 {
			d.other = append(d.other, n)
			continue
		}
		d.source = append(d.source, n)
		members = append(members, fmt.Sprintf("%d=%s", i+1, n.peer))
		links = append(links, n.link)
	}
	return d.launch(ctx, both, token, strings.Join(members, ","), strings.Join(links, ","))
}

func (d *demo) launch(ctx context.Context, both []string, token, members, links string) error {
	for i, n := range d.source {
		err := n.start(filepath.Join(d.dir, fmt.Sprint("node", i+1)),
			slices.Concat(both, []string{"--node-id", fmt.Sprint(i + 1), "--cluster", members, "--link", n.link})...)
		if err != nil {
			return err
		}
	}
	err := d.other[0].start(filepath.Join(d.dir, "standby"),
		slices.Concat(both, []string{"--standby", "--link", d.other[0].link, "--link-source", links, "--link-token-file", token})...)
	if err != nil {
		return err
	}
	return d.await(ctx, "the standby replicates", func() bool {
		if !d.sourceReady(ctx) {
			return false
		}
		var l struct {
			Groups []struct{ State string }
		}
		if get(ctx, d.other[0].admin, "/api/link", &l) != nil || len(l.Groups) == 0 {
			return false
		}
		for _, g := range l.Groups {
			if g.State != "following" {
				return false
			}
		}
		return true
	})
}

// sourceReady reports whether every node of the primary serves clients.
func (d *demo) sourceReady(ctx context.Context) bool {
	return !slices.ContainsFunc(d.source, func(n *demoNode) bool { return get(ctx, n.admin, "/health/ready", nil) != nil })
}

// start runs the node with the given data directory.
func (n *demoNode) start(data string, args ...string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	n.data = data
	n.args = args
	n.cmd = exec.Command(program,
		append([]string{"serve", "--data", data, "--amqp", n.amqp, "--admin", n.admin, "--peer", n.peer}, args...)...)
	n.cmd.SysProcAttr = childAttributes()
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

func get(ctx context.Context, address, path string, v any) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return err
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	if v == nil {
		return nil
	}
	return json.NewDecoder(answer.Body).Decode(v)
}

func (d *demo) await(ctx context.Context, what string, is func() bool) error {
	for !is() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("timed out waiting until %s: check that this host is not overloaded", what)
		}
	}
	return nil
}

// stop kills the nodes and waits for them, so that their directories can be removed.
func (d *demo) stop() {
	for _, n := range append(append([]*demoNode{}, d.source...), d.other...) {
		if n.ended != nil {
			_ = n.cmd.Process.Signal(syscall.SIGKILL)
			<-n.ended
		}
	}
	if d.witness != nil {
		_ = d.witness.Close()
	}
}
