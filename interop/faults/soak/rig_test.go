//go:build interop

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	// failoverAfter is twice the default, so that a busy host rarely looks like a lost site.
	failoverAfter = 6 * time.Second
	// recoveryTimeout allows for the five minutes that a pair may stay exposed after repeated faults.
	recoveryTimeout = 10 * time.Minute
	historyBytes    = 128 << 20
	backupsKept     = 2
)

// tlsListeners are the settings of the listeners that clients use.
var tlsListeners = []string{"amqps", "mqtts", "stomps", "web-mqtts", "web-stomps", "admin"}

// site is a cluster whose connections to the other site and to the witness can be cut.
type site struct {
	*harness.Cluster
	name    string
	ports   []map[string]string // for each node, the addresses of tlsListeners
	links   []*harness.Relay    // in front of the nodes' replication ports
	witness *harness.Relay
}

// lasting returns the node whose process is never stopped.
func (s *site) lasting() *harness.Node { return s.Node(1) }

func (s *site) isActive(ctx context.Context) error {
	_, err := s.lasting().Do(ctx, "GET", "/health/active", nil)
	return err
}

// rig is a protected pair. Between rounds, home is the primary.
type rig struct {
	t            *testing.T
	home, away   *site
	certificates *certificates
	keys         *encrypted.Keys
	backups      string // the directory
	backupKey    string // the file with the private key
}

func startRig(t *testing.T) *rig {
	r := &rig{t: t, certificates: newCertificates(t), keys: encrypted.NewKeys(t), backups: t.TempDir()}
	witnessArgs, _ := harness.StartWitness(t)
	witness := strings.TrimSuffix(strings.TrimPrefix(witnessArgs[1], "etcd+http://"), "/mq")
	r.home = r.startSite("home", witness)
	invitation := r.file(regexp.MustCompile(`\S{100,}`).FindString(r.command(r.home, "standby", "invite")))
	r.away = r.startSite("away", witness, "--pair-file", invitation)
	r.command(r.home, "failover", "enable", "--after", failoverAfter.String())
	key := encrypted.Succeed(t, "backup", "generate-key")
	r.backupKey = r.file(key)
	r.command(r.home, "backup", "set", "--to", r.backups, "--keep", fmt.Sprint(backupsKept), "--every", "10m",
		"--encrypt-to", regexp.MustCompile(`age1\w+`).FindString(key))
	r.awaitRecovery()
	return r
}

func (r *rig) startSite(name, witness string, more ...string) *site {
	s := &site{name: name, witness: harness.StartRelay(r.t, witness)}
	args := slices.Concat(more, r.keys.Args(), []string{
		"--site-name", name, "--groups", "2", "--witness", "etcd+http://" + s.witness.Address() + "/mq",
		"--history-bytes", fmt.Sprint(historyBytes), "--link-hold-disk-percent", "100",
		"--peer-tls-ca", r.certificates.caFile, "--admin-ca", r.certificates.caFile,
	})
	for _, prefix := range []string{"--tls", "--peer-tls", "--admin-tls"} {
		args = append(args, prefix+"-cert", r.certificates.nodeFile, prefix+"-key", r.certificates.nodeFile)
	}
	s.Cluster = harness.Start(r.t, harness.Options{Nodes: 3, Direct: true, Args: args, NodeArgs: func(n *harness.Node) []string {
		link := harness.StartRelay(r.t, n.Link)
		s.links = append(s.links, link)
		// The harness itself uses the admin API without TLS.
		args := []string{"--link", n.Link, "--link-advertise", link.Address(), "--extra-listeners", "http://" + n.Admin}
		ports := map[string]string{}
		for i, address := range loopback.Addresses(r.t, len(tlsListeners)) {
			ports[tlsListeners[i]] = address
			args = append(args, "--"+tlsListeners[i], address)
		}
		s.ports = append(s.ports, ports)
		return args
	}})
	return s
}

func (r *rig) sites() []*site { return []*site{r.home, r.away} }

func (r *rig) file(text string) string {
	path := filepath.Join(r.t.TempDir(), "file")
	must(r.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// poll tests a condition only once a second, which keeps the test's own load low.
func poll(timeout time.Duration, condition func(context.Context) error) error {
	return harness.Await(timeout, func(ctx context.Context) error {
		err := condition(ctx)
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

func (r *rig) await(condition func(context.Context) error) {
	r.t.Helper()
	must(r.t, poll(recoveryTimeout, condition))
}

// command repeats a subcommand at a site until it succeeds, and returns its output.
func (r *rig) command(s *site, args ...string) (output string) {
	r.t.Helper()
	r.await(func(ctx context.Context) (err error) {
		output, err = s.lasting().Command(ctx, args...)
		return err
	})
	return output
}

// primary returns the site that serves clients.
func (r *rig) primary(ctx context.Context) (*site, error) {
	if r.home.isActive(ctx) == nil {
		return r.home, nil
	}
	return r.away, r.away.isActive(ctx)
}

// awaitRecovery waits until all nodes are ready, the pair is protected and the backup runs.
func (r *rig) awaitRecovery() {
	r.t.Helper()
	r.await(func(ctx context.Context) error {
		for _, s := range r.sites() {
			for _, n := range s.Members() {
				if !n.Running() {
					r.t.Fatalf("node %d of %s has exited", n.ID, s.name)
				}
				if err := isProtected(ctx, n); err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
			}
		}
		primary, err := r.primary(ctx)
		var backup struct{ State string }
		if err := errors.Join(err, primary.lasting().Get(ctx, "/api/backup", &backup)); err != nil {
			return err
		}
		if backup.State != "running" {
			return fmt.Errorf("the backup is %s", backup.State)
		}
		return nil
	})
}

// isProtected returns nil if a node is ready, sees three voters in each group, and reports a
// protected pair.
func isProtected(ctx context.Context, n *harness.Node) error {
	var link struct {
		Failover struct {
			Protected bool
			Summary   string
		}
	}
	if err := n.Get(ctx, "/api/link", &link); err != nil {
		return err
	}
	if !link.Failover.Protected || !n.Ready(ctx) {
		return fmt.Errorf("node %d is not ready or not protected: %s", n.ID, link.Failover.Summary)
	}
	groups, err := n.Groups(ctx)
	for id, g := range groups {
		if len(g.Voters) != 3 {
			return fmt.Errorf("node %d: group %d has the voters %v", n.ID, id, g.Voters)
		}
	}
	return err
}

// switchTo makes a site the primary, unless it is already, and waits for the other site's rejoin.
func (r *rig) switchTo(s *site) {
	r.t.Helper()
	r.await(func(ctx context.Context) error {
		if s.isActive(ctx) == nil {
			return nil
		}
		_, err := s.lasting().Command(ctx, "standby", "switchover", "--drain-timeout", "1")
		return err
	})
	r.awaitRecovery()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
