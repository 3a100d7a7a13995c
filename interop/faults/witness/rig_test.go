package witness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	long = flag.Bool("long", false, "run all tests, with sites in network namespaces")
	runs = flag.Int("runs", 1, "failovers per store")
	size = flag.Int("nodes", 3, "nodes per site with -long")
)

// failoverAfter is twice the default, so that a busy host does not look like a lost site.
const failoverAfter = "6s"

func TestMain(m *testing.M) {
	flag.Parse()
	if !*long || os.Getenv(insideVariable) != "" {
		os.Exit(harness.Main(m))
	}
	for name := range fromConda { // install before entering the namespace, which has no network
		if _, err := program(name); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(inNamespace())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a primary and a standby with their witness.
type rig struct {
	t       *testing.T
	net     *network // nil without -long
	store   store
	sites   [second + 1]*harness.Cluster
	witness []string // the nodes' arguments
}

// newRig starts a pair whose nodes run binary, or this version if that is "".
func newRig(t *testing.T, startStore func(*testing.T, string) store, binary string, adjust ...func(party, *harness.Options)) *rig {
	var n *network
	if *long {
		n = newNetwork(t)
	}
	return newRigOn(t, n, startStore, binary, adjust...)
}

// newRigOn is newRig in a given test network, or on loopback if that is nil.
func newRigOn(t *testing.T, n *network, startStore func(*testing.T, string) store, binary string,
	adjust ...func(party, *harness.Options),
) *rig {
	r := &rig{t: t, net: n}
	host := "127.0.0.1"
	nodes := 1
	if n != nil {
		host, nodes = n.address(third, 1), *size
	}
	r.store = startStore(t, host)
	r.witness = append([]string{"--witness", r.store.url}, r.store.args...)
	if r.store.token != "" {
		r.witness = append(r.witness, "--witness-token-file", r.file(r.store.token))
	}
	token := r.file("a token of the tests, which is long enough")
	args := []string{"--groups", "3"}
	if binary == "" {
		args = append(args, r.witness...)
	}
	for p := first; p <= second; p++ {
		o := harness.Options{Nodes: nodes, Direct: true, LinkTokens: token, Args: args, Binary: binary}
		if r.net != nil {
			o.Wrap = func(*harness.Node) []string { return r.net.enter(p) }
			o.NodeArgs = func(n *harness.Node) []string { return r.place(p, n) }
		}
		for _, f := range adjust {
			f(p, &o)
		}
		r.sites[p] = harness.Start(t, o)
		var links []string
		for _, n := range r.sites[p].Members() {
			links = append(links, n.Link)
		}
		args = slices.Concat(args, []string{"--standby", "--link-token-file", token, "--link-source", strings.Join(links, ",")})
	}
	return r
}

// place moves a node's ports to the addresses of its site.
func (r *rig) place(p party, n *harness.Node) []string {
	for address, host := range map[*string]int{&n.AMQP: 1, &n.Link: 1, &n.Admin: 2} {
		_, port, _ := net.SplitHostPort(*address)
		*address = net.JoinHostPort(r.net.address(p, host), port)
	}
	return []string{"--amqp", n.AMQP, "--amqp-advertise", n.AMQP, "--link", n.Link, "--admin", n.Admin}
}

func (r *rig) file(content string) string {
	path := filepath.Join(r.t.TempDir(), "token")
	check(r.t, os.WriteFile(path, []byte(content+"\n"), 0o600))
	return path
}

// protectedPair starts a pair, enables failover and waits until it is protected.
func protectedPair(t *testing.T, startStore func(*testing.T, string) store) *rig {
	r := newRig(t, startStore, "")
	r.enable()
	return r
}

func (r *rig) enable() {
	r.t.Helper()
	harness.Eventually(r.t, func(context.Context) error {
		_, err := r.cli(first, "failover", "enable", "--after", failoverAfter)
		return err
	})
	r.awaitProtected()
	r.watchActive()
}

// node returns a node of a site that is running.
func (r *rig) node(p party) *harness.Node { return r.sites[p].Running()[0] }

// cli runs a subcommand against a site.
func (r *rig) cli(p party, args ...string) (string, error) {
	out, err := exec.Command(harness.Binary(r.t), append(args, "--admin-url", "http://"+r.node(p).Admin)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("understudy %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (r *rig) must(p party, args ...string) string {
	r.t.Helper()
	out, err := r.cli(p, args...)
	check(r.t, err)
	return out
}

// refuses checks that a subcommand fails with a text.
func (r *rig) refuses(p party, text string, args ...string) {
	r.t.Helper()
	if out, err := r.cli(p, args...); err == nil || !strings.Contains(out, text) {
		r.t.Fatalf("understudy %v: %v; want a failure with %q:\n%s", args, err, text, out)
	}
}

// status is /api/link, as far as these tests use it.
type status struct {
	Role, Cluster string
	Fenced        bool
	Failover      struct {
		Protected bool
		Summary   string
	}
}

func (r *rig) status(p party) (s status) {
	r.t.Helper()
	harness.Eventually(r.t, func(ctx context.Context) error { return r.node(p).Get(ctx, "/api/link", &s) })
	return s
}

func (r *rig) await(p party, what string, holds func(status) bool) {
	r.t.Helper()
	harness.Eventually(r.t, func(context.Context) error {
		if s := r.status(p); !holds(s) {
			return fmt.Errorf("site %d is not %s: %+v", p, what, s)
		}
		return nil
	})
}

func (r *rig) awaitProtected() {
	r.t.Helper()
	for p := first; p <= second; p++ {
		r.await(p, "protected", func(s status) bool { return s.Failover.Protected })
	}
}

// awaitOutput waits until a subcommand prints a text.
func (r *rig) awaitOutput(p party, text string, args ...string) {
	r.t.Helper()
	harness.Eventually(r.t, func(context.Context) error {
		out, err := r.cli(p, args...)
		if err == nil && !strings.Contains(out, text) {
			time.Sleep(time.Second / 2)
			return fmt.Errorf("understudy %v does not print %q:\n%s", args, text, out)
		}
		return err
	})
}

func (r *rig) restart(p party) {
	r.t.Helper()
	for _, n := range r.sites[p].Members() {
		if !n.Running() {
			check(r.t, n.Start())
		}
	}
}

// active reports whether a node of a site passes /health/active.
func (r *rig) active(p party) bool {
	return slices.ContainsFunc(r.sites[p].Running(), func(n *harness.Node) bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := n.Do(ctx, "GET", "/health/active", nil)
		return err == nil
	})
}

func (r *rig) awaitActive(p party) {
	r.t.Helper()
	r.await(p, "active", func(s status) bool { return s.Role != "standby" && r.active(p) })
}

// watchActive fails the test if one site passes /health/active before and after the other does.
func (r *rig) watchActive() {
	var watcher sync.WaitGroup
	r.t.Cleanup(watcher.Wait)
	watcher.Go(func() {
		for ; r.t.Context().Err() == nil; time.Sleep(200 * time.Millisecond) {
			if r.active(first) && r.active(second) && r.active(first) {
				r.t.Error("/health/active is 200 at both sites")
				return
			}
		}
	})
}

func (r *rig) metric(p party, name string) float64 {
	r.t.Helper()
	samples, err := r.node(p).Metrics(r.t.Context())
	value, found := samples[name]
	if !found {
		check(r.t, errors.Join(err, errors.New("no metric "+name)))
	}
	return value
}
