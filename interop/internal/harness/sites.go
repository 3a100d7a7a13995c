package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/internal/task"
)

// StartWitness runs etcd until the test ends, and returns the arguments of serve that name it.
// kill ends it earlier.
func StartWitness(t testing.TB) (args []string, kill func()) {
	t.Helper()
	addresses := loopback.Addresses(t, 2)
	url := "http://" + addresses[0]
	peer := "http://" + addresses[1]
	etcd := exec.Command("etcd", "--data-dir", t.TempDir(), "--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	etcd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := etcd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() {
		_ = etcd.Process.Kill()
		_ = etcd.Wait()
	}
	t.Cleanup(kill)
	return []string{"--witness", "etcd+" + url + "/mq"}, kill
}

// Command runs a subcommand against the node's admin port, and returns its output.
func (n *Node) Command(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, n.binary, append(args, "--admin-url", "http://"+n.Admin)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("understudy %s at node %d: %w: %s", strings.Join(args, " "), n.ID, err, out)
	}
	return string(out), err
}

// StartInvitedPair starts two clusters with the same options, of which the second is the first's standby by an invitation.
// The Pair has no network that could be cut.
func StartInvitedPair(t testing.TB, o Options) *Pair {
	t.Helper()
	own := o.NodeArgs
	o.NodeArgs = func(n *Node) (args []string) {
		if own != nil {
			args = own(n)
		}
		return append(args, "--link", n.Link, "--link-hold-disk-percent", "100")
	}
	p := &Pair{t: t, Source: Start(t, o)}
	file := filepath.Join(t.TempDir(), "invitation")
	Eventually(t, func(ctx context.Context) error {
		output, err := p.Source.Node(1).Command(ctx, "standby", "invite")
		return errors.Join(err, os.WriteFile(file, []byte(regexp.MustCompile(`\S{100,}`).FindString(output)), 0o600))
	})
	o.Args = slices.Concat(o.Args, []string{"--pair-file", file})
	p.Standby = Start(t, o)
	return p
}

// Protect enables automatic failover after the given time, and waits until the pair is protected.
func (p *Pair) Protect(after time.Duration) error {
	if err := Await(Timeout, func(ctx context.Context) error {
		_, err := p.Source.Node(1).Command(ctx, "failover", "enable", "--after", after.String())
		return err
	}); err != nil {
		return err
	}
	return p.WaitProtected(Timeout)
}

// WaitProtected waits until every running node of both sites says that the standby would take over.
func (p *Pair) WaitProtected(timeout time.Duration) error {
	return Await(timeout, func(ctx context.Context) error {
		for _, n := range slices.Concat(p.Source.Running(), p.Standby.Running()) {
			var l struct {
				Role     string
				Failover struct {
					Protected bool
					Summary   string
				}
			}
			if err := n.Get(ctx, "/api/link", &l); err != nil || !l.Failover.Protected {
				time.Sleep(time.Second / 4)
				return errors.Join(err, fmt.Errorf("node %d, %s: %s", n.ID, l.Role, l.Failover.Summary))
			}
		}
		return nil
	})
}

// WaitEqual waits until all running nodes of both sites have the same state in every group.
func (p *Pair) WaitEqual(timeout time.Duration) error {
	if err := errors.Join(p.Source.Fingerprints(timeout), p.Standby.Fingerprints(timeout)); err != nil {
		return err
	}
	return Await(timeout, func(ctx context.Context) error {
		source, err := p.Source.Running()[0].Groups(ctx)
		standby, standbyErr := p.Standby.Running()[0].Groups(ctx)
		if err := errors.Join(err, standbyErr); err != nil {
			return err
		}
		for id, g := range source {
			if string(g.Fingerprint) != string(standby[id].Fingerprint) {
				return fmt.Errorf("group %d has the fingerprint %s at one site, and %s at the other",
					id, g.Fingerprint, standby[id].Fingerprint)
			}
		}
		return nil
	})
}

// Move has the cluster move a group's replica, and waits until the node that it leaves has
// discarded it.
func (c *Cluster) Move(ctx context.Context, group uint64, from, to int) error {
	body := fmt.Sprintf(`{"group":%d,"from":%d,"to":%d}`, group, from, to)
	if _, err := c.Node(to).Do(ctx, http.MethodPost, "/api/cluster/moves", strings.NewReader(body)); err != nil {
		return err
	}
	for {
		groups, err := c.Node(from).Groups(ctx)
		if g := groups[group]; g.Role == "remote" && slices.Contains(g.Voters, to) {
			return nil
		}
		if !task.Sleep(ctx, time.Second/4) {
			return errors.Join(fmt.Errorf("group %d has not moved from node %d to node %d: %w", group, from, to, ctx.Err()), err)
		}
	}
}

// StopBalancing waits until each data group has three voters and the planner has nothing left to
// do, and turns the planner off. An empty plan is not enough: the plan omits a group while the node
// does not know that group's leader.
func (c *Cluster) StopBalancing(ctx context.Context) error {
	if err := Await(Timeout, func(ctx context.Context) error {
		groups, err := c.Node(1).Groups(ctx)
		if err != nil {
			return err
		}
		for id, g := range groups {
			if id != 0 && (len(g.Voters) != 3 || g.Leader == 0) {
				time.Sleep(time.Second / 4)
				return fmt.Errorf("group %d has the voters %v and the leader %d", id, g.Voters, g.Leader)
			}
		}
		var p struct {
			Balance     bool
			Moves, Plan []struct{ Kind string }
		}
		err = c.Node(1).Get(ctx, "/api/cluster/placement", &p)
		replicas := func(m struct{ Kind string }) bool { return m.Kind != "leader" }
		if err == nil && (!p.Balance || slices.ContainsFunc(slices.Concat(p.Moves, p.Plan), replicas)) {
			time.Sleep(time.Second / 4)
			err = fmt.Errorf("the planner is at work: %+v", p)
		}
		return err
	}); err != nil {
		return err
	}
	return c.Node(1).Put(ctx, "/api/cluster/balance", `{"on":false}`)
}
