//go:build interop

package growth

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/checker"
	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/load"
)

// The backup knows only one node. Every replica of every group is replaced, and a group is added.
func TestGrowthCase06AStandbyAndABackupFollowWhileEveryGroupMoves(t *testing.T) {
	const nodes, groups = 7, 3
	ctx := t.Context()
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{
		Nodes: nodes, StandbyNodes: 3, Direct: true, Args: append(witness, "--groups", fmt.Sprint(groups)),
	})
	primary, place := p.Source, t.TempDir()
	must(t, errors.Join(primary.StopBalancing(ctx), p.Protect(25*time.Second)))
	var complaints bytes.Buffer
	backup := exec.CommandContext(ctx, harness.Binary(t), "backup", "run", "--follow", "--source", primary.Node(nodes).Link, "--link-token-file", p.Token, "--to", place)
	backup.Stderr, backup.SysProcAttr = &complaints, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, backup.Start())
	must(t, harness.Await(harness.Patience, func(ctx context.Context) error {
		time.Sleep(time.Second / 4)
		return exec.CommandContext(ctx, harness.Binary(t), "backup", "verify", "--from", place).Run()
	}))

	var loads []*load.Load
	loadVhost := func(i int) {
		vhost := fmt.Sprint("vhost-", i) // each goes to the group with the fewest
		must(t, harness.MakeVhost("http://"+primary.Node(1).Admin, vhost))
		var urls []string
		for _, url := range slices.Concat(primary.URLs(), p.Standby.URLs()) {
			urls = append(urls, url+vhost)
		}
		l, err := load.Start(ctx, load.Options{
			URLs: urls, Rate: 5, Seed: *seed + uint64(i), Heartbeat: 5 * time.Second,
			Queues: []load.Queue{{Name: "passing", Producers: 1, Consumers: 1}, {Name: "kept", Producers: 1}},
		})
		must(t, err)
		t.Cleanup(l.Stop)
		loads = append(loads, l)
	}
	advance := func() {
		t.Helper()
		for i, l := range loads {
			want := l.History.Confirmed() + 10
			must(t, harness.Await(harness.Patience, func(context.Context) error {
				if l.History.Confirmed() < want {
					return fmt.Errorf("vhost-%d confirms nothing", i)
				}
				return nil
			}))
		}
	}
	for i := range groups {
		loadVhost(i)
	}
	_, err := primary.Node(1).Command(ctx, "groups", "add", "1")
	must(t, err)
	loadVhost(groups)
	advance()
	moved := map[uint64]uint64{}
	for g := uint64(1); g <= groups+1; g++ {
		moved[g] = replaceReplicas(t, primary, g)
	}
	advance()
	must(t, p.WaitProtected(harness.Patience))

	primary.KillAll()
	for _, l := range loads {
		l.History.LoseSite()
	}
	advance() // at the standby
	var report struct {
		harness.Promotion
		NothingMissing bool `json:"nothing_can_be_missing"`
	}
	must(t, p.Standby.Node(1).Get(ctx, "/api/link/promotion", &report))
	if report.Kind != "automatic" || !report.NothingMissing || len(report.Groups) != groups+2 {
		t.Errorf("the promotion: %+v", report)
	}
	for _, l := range loads {
		l.StopProducers()
		l.StopConsumers()
	}
	for i, l := range loads {
		must(t, l.Drain(ctx))
		if r := checker.Check(l.History, l.Single); !r.OK() {
			t.Errorf("vhost-%d: %s\n%s", i, r, strings.Join(r.Examples, "\n"))
		}
	}
	for _, n := range p.Standby.Members() {
		if log := n.LogTail(1 << 30); strings.Contains(log, "initial snapshot") || strings.Contains(log, "state=halted") {
			t.Errorf("node %d of the standby has needed a snapshot", n.ID)
		}
	}

	// The standby has compared its fingerprints with the primary's entry by entry, and so does the
	// restore. The backup must also have come far beyond the moves.
	must(t, backup.Process.Signal(syscall.SIGTERM))
	if err := backup.Wait(); err != nil || strings.Contains(complaints.String(), "cannot continue") {
		t.Fatalf("the backup: %v\n%s", err, &complaints)
	}
	if list, err := os.ReadDir(place); err != nil || len(list) != 1 {
		t.Errorf("the backups: %v, %v", list, err)
	}
	target := harness.New(t, harness.Options{Args: []string{"--groups", fmt.Sprint(groups)}}).Node(1)
	out, err := exec.CommandContext(ctx, harness.Binary(t), "restore", "--json", "--from", place, "--data", target.Data, "--peer", target.Peer).Output()
	var restored struct {
		Groups []struct {
			Index       uint64
			Fingerprint string
		}
	}
	if err = errors.Join(err, json.Unmarshal(out, &restored)); err != nil || len(restored.Groups) != len(report.Groups) {
		t.Fatalf("the restore: %v\n%s", err, out)
	}
	for i, g := range restored.Groups {
		cut := report.Groups[i]
		if g.Index == cut.Position.Index && g.Fingerprint != cut.Fingerprint || g.Index < moved[uint64(i)] {
			t.Errorf("group %d is restored to %+v; it had moved at %d, and the standby was cut at %+v", i, g, moved[uint64(i)], cut)
		}
	}
	must(t, errors.Join(target.Start(), target.WaitReady(ctx)))
	queues, err := target.Queues(ctx)
	kept := slices.DeleteFunc(queues, func(q harness.Queue) bool { return q.Name != "kept" || q.Messages == 0 })
	if err != nil || len(kept) != len(loads) {
		t.Errorf("the restored node has the messages of %+v: %v", kept, err)
	}
}

// replaceReplicas moves each replica of a group to a node that had none, and returns the group's
// index before the last move.
func replaceReplicas(t *testing.T, c *harness.Cluster, group uint64) (index uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	groups, err := c.Node(1).Groups(ctx)
	must(t, err)
	voters := groups[group].Voters
	others := slices.DeleteFunc(slices.Clone(c.Members()), func(n *harness.Node) bool { return slices.Contains(voters, n.ID) })
	if len(voters) != 3 {
		t.Fatalf("group %d has the voters %v", group, voters)
	}
	for i, from := range voters {
		index = c.Applied(ctx, from, group)
		must(t, harness.Await(harness.Patience, func(context.Context) error { return c.Move(ctx, group, from, others[i].ID) }))
	}
	return index
}

func TestAnInvitedStandbyOfFiveNodesHasThreeReplicasOfEachGroup(t *testing.T) {
	o := harness.Options{Direct: true, Args: []string{"--groups", "5"}, NodeArgs: func(n *harness.Node) []string { return []string{"--link", n.Link} }}
	primary, file := harness.Start(t, o), filepath.Join(t.TempDir(), "invitation")
	must(t, os.WriteFile(file, []byte(operator{t, primary.Node(1)}.run("link invite")), 0o600))
	o.Nodes, o.Args = 5, []string{"--pair-file", file}
	standby := harness.Start(t, o)
	operator{t, standby.Node(5)}.settle(harness.Patience, func(groups []harness.Group) error {
		if !slices.ContainsFunc(groups, func(g harness.Group) bool { return slices.Contains(g.Voters, 5) }) {
			return errors.New("node 5 has no replica")
		}
		return threeAmong(1, 2, 3, 4, 5)(groups)
	})
	must(t, (&harness.Pair{Source: primary, Standby: standby}).WaitCaughtUp(harness.Patience))
}
