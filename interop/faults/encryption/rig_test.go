package encryption

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	long = flag.Bool("long", false, "three nodes a site, and more power cuts")
	runs = flag.Int("runs", 0, "power cuts of case 11")
	seed = flag.Uint64("seed", 1, "of case 11")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// marker is a text that the tests put into bodies, headers, names and passwords, and then search
// for on disk.
const marker = "zq7MARKERx9"

const queue, stream = "queue-" + marker, "stream-" + marker

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func file(t *testing.T, text string) string {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	_, err = f.WriteString(text)
	must(t, err, f.Close())
	return f.Name()
}

// site is a cluster with keys of its own.
type site struct {
	*harness.Cluster
	t    *testing.T
	keys *encrypted.Keys
}

// newSite prepares one node, or with -long three.
func newSite(t *testing.T, o harness.Options) *site {
	if o.Nodes == 0 && *long {
		o.Nodes = 3
	}
	o.Direct = true
	o.Args = append(o.Args, "--groups", "1", "--link-hold-disk-percent", "100", "--log-level", "debug")
	o.NodeArgs = func(n *harness.Node) []string { return []string{"--link", n.Link} }
	return &site{harness.New(t, o), t, encrypted.NewKeys(t)}
}

func (s *site) first() *harness.Node { return s.Node(1) }

// start starts all members. The arguments hold for later starts too.
func (s *site) start(args ...string) *site {
	s.t.Helper()
	for _, n := range s.Members() {
		must(s.t, n.Start(args...))
	}
	for _, n := range s.Members() {
		harness.Eventually(s.t, n.WaitReady)
	}
	return s
}

func (s *site) startEncrypted(args ...string) *site {
	s.t.Helper()
	return s.start(append(args, s.keys.Args()...)...)
}

// stop ends all members cleanly, which writes their stores.
func (s *site) stop() {
	for _, n := range s.Running() {
		_, err := n.Terminate(s.t.Context())
		must(s.t, err)
	}
}

func (s *site) run(args ...string) string {
	s.t.Helper()
	return encrypted.At(s.t, s.first(), args...)
}

// invite creates a pairing invitation, and returns the arguments with which a standby uses it.
func (s *site) invite() []string {
	invitation := ""
	for word := range strings.FieldsSeq(s.run("standby", "invite")) { // the output has advice around the invitation
		if len(word) > len(invitation) {
			invitation = word
		}
	}
	return []string{"--pair-file", file(s.t, invitation)}
}

// follows waits until all members vote and have the primary's log.
func (s *site) follows(primary *site) {
	s.t.Helper()
	harness.Eventually(s.t, func(ctx context.Context) error {
		var groups []struct{ Voters []int }
		err := s.first().Get(ctx, "/api/groups", &groups)
		if slices.ContainsFunc(groups, func(g struct{ Voters []int }) bool { return len(g.Voters) < len(s.Members()) }) {
			return fmt.Errorf("the voters are %v", groups)
		}
		return errors.Join(err, (&harness.Pair{Source: primary.Cluster, Standby: s.Cluster}).CaughtUp(ctx))
	})
}

// shows waits until a problem's text contains words, or with "" until no problem has the id.
func (s *site) shows(id, words string) {
	s.t.Helper()
	harness.Eventually(s.t, func(ctx context.Context) error {
		var problems []struct{ ID, What, Why string }
		err, text := s.first().Get(ctx, "/api/problems", &problems), ""
		for _, p := range problems {
			if p.ID == id {
				text += p.What + " " + p.Why
			}
		}
		if err == nil && ((words == "" && text != "") || !strings.Contains(text, words)) {
			err = fmt.Errorf("the problems are %+v, want %s: %q", problems, id, words)
		}
		return err
	})
}

// channel calls use with a channel in confirm mode, on which queue and stream exist.
func (s *site) channel(use func(*amqp.Channel)) {
	s.t.Helper()
	var conn *amqp.Connection
	harness.Eventually(s.t, func(context.Context) (err error) {
		conn, err = amqp.Dial(s.first().URL())
		return err
	})
	defer conn.Close()
	ch, err := conn.Channel()
	must(s.t, err)
	_, err1 := ch.QueueDeclare(queue, true, false, false, false, nil)
	_, err2 := ch.QueueDeclare(stream, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(s.t, err1, err2, ch.Confirm(false), ch.Qos(1000, 0, false))
	use(ch)
}

func body(number int) string { return fmt.Sprint(marker, " ", number) }

// publish adds the confirmed messages from to to-1 to the queue and the stream.
func (s *site) publish(from, to int) {
	s.t.Helper()
	s.channel(func(ch *amqp.Channel) {
		var confirms []*amqp.DeferredConfirmation
		for i := from; i < to; i++ {
			for _, key := range []string{queue, stream} {
				c, err := ch.PublishWithDeferredConfirm("", key, false, false, amqp.Publishing{
					Body:    []byte(body(i)),
					Headers: amqp.Table{marker: marker},
				})
				must(s.t, err)
				confirms = append(confirms, c)
			}
		}
		if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
			s.t.Fatal("a publish was not confirmed")
		}
	})
}

// has checks that the queue has exactly the messages 0 to count-1, and that the stream starts with
// them. It leaves them there.
func (s *site) has(count int) {
	s.t.Helper()
	s.channel(func(ch *amqp.Channel) {
		if q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil); err != nil || q.Messages != count {
			s.t.Fatalf("the queue has %d messages, want %d: %v", q.Messages, count, err)
		}
		for name, arguments := range map[string]amqp.Table{queue: nil, stream: {"x-stream-offset": "first"}} {
			ctx, cancel := context.WithTimeout(s.t.Context(), harness.Timeout)
			defer cancel()
			deliveries, err := ch.ConsumeWithContext(ctx, name, "", false, false, false, false, arguments)
			must(s.t, err)
			for i := range count {
				if d := <-deliveries; string(d.Body) != body(i) {
					s.t.Fatalf("%s: got %q, want %q", name, d.Body, body(i))
				}
			}
		}
	})
}

// wantNoKeyInLogs searches the nodes' output, at the level debug.
func (s *site) wantNoKeyInLogs() {
	s.t.Helper()
	for _, n := range s.Members() {
		text, err := os.ReadFile(n.Log)
		must(s.t, err)
		if slices.ContainsFunc(s.keys.Lines, func(key string) bool { return len(key) > 20 && strings.Contains(string(text), key[:20]) }) {
			s.t.Errorf("%s has a key", n.Log)
		}
	}
}

// wantExit runs a command, and checks its exit code and parts of its output.
func wantExit(t *testing.T, code int, args []string, parts ...string) string {
	t.Helper()
	got, output := encrypted.Run(t, harness.Binary(t), args...)
	if got != code || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(output, part) }) {
		t.Errorf("%v exits with %d, want %d and %q:\n%s", args, got, code, parts, output)
	}
	return output
}

// backUp takes an encrypted backup, and returns its location and the file with its private key.
func (s *site) backUp(token string) (place, identity string) {
	s.t.Helper()
	key := encrypted.Succeed(s.t, "backup", "generate-key")
	place = s.t.TempDir()
	encrypted.Succeed(s.t, "backup", "run", "--source", s.first().Link, "--link-token-file", token,
		"--to", place, "--encrypt-to", strings.Fields(key)[3])
	return place, file(s.t, key)
}
