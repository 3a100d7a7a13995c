package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// program returns a command that runs the binary and ends with the test, with buffers for its
// output and errors.
func program(t *testing.T, args ...string) (cmd *exec.Cmd, printed, complained *bytes.Buffer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	cmd = exec.CommandContext(ctx, harness.Binary(t), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	printed, complained = new(bytes.Buffer), new(bytes.Buffer)
	cmd.Stdout, cmd.Stderr = printed, complained
	return cmd, printed, complained
}

// restoreInto replaces a node's data with a backup, and returns the state of each restored group.
func restoreInto(t *testing.T, n *harness.Node, place string) map[uint64]harness.Group {
	t.Helper()
	if err := os.RemoveAll(n.Data); err != nil {
		t.Fatal(err)
	}
	restore, printed, complained := program(t, "restore", "--json", "--from", place, "--data", n.Data, "--peer", n.Peer)
	if err := restore.Run(); err != nil {
		t.Fatalf("%v\n%s", err, complained)
	}
	private(t, n.Data)
	var made struct {
		Groups []struct {
			Group, Index uint64
			Fingerprint  json.RawMessage
		}
	}
	if err := json.Unmarshal(printed.Bytes(), &made); err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	groups := map[uint64]harness.Group{}
	for _, g := range made.Groups {
		groups[g.Group] = harness.Group{Applied: g.Index, Fingerprint: g.Fingerprint}
	}
	return groups
}

func sameState(a, b harness.Group) bool {
	return a.Applied == b.Applied && bytes.Equal(a.Fingerprint, b.Fingerprint)
}

func TestABackupTakenWhileNodesAreKilledInTurnIsRestoredToOneNodeAndToFive(t *testing.T) {
	dir := t.TempDir()
	token, place := filepath.Join(dir, "token"), filepath.Join(dir, "backups")
	if err := os.WriteFile(token, []byte("may read\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(place, 0o700); err != nil {
		t.Fatal(err)
	}
	source := harness.Start(t, harness.Options{Nodes: 3, LinkTokens: token, Args: []string{"--groups", "2"}})
	links := []string{}
	for _, n := range source.Members() {
		links = append(links, n.Link)
	}
	clients, err := load.Start(t.Context(), load.Options{
		URLs: source.URLs(), Rate: 200, BothProtocols: true,
		Queues: []load.Queue{{Name: "passing", Producers: 2, Consumers: 2}, {Name: "kept", Producers: 1}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer clients.Stop()
	follow := func() (stop func() error) {
		cmd, _, complained := program(t, "backup", "run", "--follow", "--source", strings.Join(links, ","),
			"--link-token-file", token, "--to", place)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return func() error {
			if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
				return fmt.Errorf("%w\n%s", err, complained)
			}
			return nil
		}
	}
	stopBackup := follow()
	until(t, "the backup has its snapshot, which needs one node to stay", func(context.Context) error {
		verify, _, _ := program(t, "backup", "verify", "--from", place)
		return verify.Run()
	})
	for _, n := range source.Members() {
		time.Sleep(time.Second) // let the load run between the kills
		n.Kill9()
		if _, _, err := source.WaitLeader(1, harness.Timeout); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := source.WaitReady(harness.Timeout); err != nil {
			t.Fatal(err)
		}
	}
	clients.Stop()
	before, err := source.Node(1).Groups(t.Context())
	if err := errors.Join(err, stopBackup()); err != nil {
		t.Fatal(err)
	}
	private(t, place)

	verify, printed, complained := program(t, "backup", "verify", "--replay", "--from", place)
	if err := verify.Run(); err != nil || !strings.Contains(printed.String(), "is intact") {
		t.Errorf("%v\n%s%s", err, printed, complained)
	}

	target := harness.New(t, harness.Options{Nodes: 1, Spare: 4, Args: []string{"--groups", "2"}})
	first := target.Node(1)
	made := restoreInto(t, first, place)
	for id, g := range before {
		if made[id].Applied < g.Applied {
			t.Errorf("group %d is restored at entry %d, but had reached %d before the backup was stopped", id, made[id].Applied, g.Applied)
		}
	}
	// Fingerprints are comparable only at the same entry. A late entry, as after a change of leader,
	// makes the backup resume.
	until(t, "the restored groups equal those of the source", func(ctx context.Context) error {
		want, err := source.Node(1).Groups(ctx)
		if err != nil || maps.EqualFunc(made, want, sameState) {
			return err
		}
		err = fmt.Errorf("restored %+v, but the source has %+v", made, want)
		stop := follow()
		time.Sleep(time.Second) // if this is too short for the backup to catch up, the next attempt continues
		err = errors.Join(err, stop())
		made = restoreInto(t, first, place)
		return err
	})
	kept, err := source.Node(1).Queue(t.Context(), "kept")
	if err != nil || kept.Messages == 0 {
		t.Fatalf("%+v, %v", kept, err)
	}
	has := func(n *harness.Node) {
		t.Helper()
		if q, err := n.Queue(t.Context(), "kept"); err != nil || q.Messages != kept.Messages {
			t.Errorf("node %d has %d messages of %d: %v", n.ID, q.Messages, kept.Messages, err)
		}
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	if err := target.WaitReady(harness.Timeout); err != nil {
		t.Fatalf("%v\n%s", err, first.LogTail(4000))
	}
	has(first)
	if err := target.JoinSpares(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := target.Fingerprints(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	has(target.Node(5))
}

// private checks that only the owner can read the files in a directory.
func private(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(name string, x fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := x.Info(); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
