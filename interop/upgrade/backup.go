package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// hasBackups reports whether the release can take backups.
func (r Release) hasBackups() bool { return r.Version != "0.1.0" }

// takeBackup has the release back up the pair's primary into testdata.
func (r Release) takeBackup(t testing.TB, p *harness.Pair) error {
	dir := t.TempDir()
	if err := programs.Run(dir, r.Binary(t), "backup", "run", "--source", p.Source.Node(1).Link,
		"--link-token-file", p.Token, "--to", dir); err != nil {
		return err
	}
	return pack(t, dir, r.file("backup", ".tar.gz"))
}

// recordBackup records the data that clients can read after an older release has restored its own
// backup.
func (r Release) recordBackup(t testing.TB) error {
	found, err := r.restore(t, r.Binary(t))
	if err != nil {
		return err
	}
	return os.WriteFile(r.file("backup", ".txt"), []byte(found), 0o644)
}

// restore has a binary verify and restore the release's backup, and returns what clients find.
func (r Release) restore(t testing.TB, binary string) (string, error) {
	p := r.newPair(t, versions{binary, binary})
	defer p.Source.Stop()
	n := p.Source.Node(1)
	dir := filepath.Join(t.TempDir(), "backup")
	if err := unpack(r.file("backup", ".tar.gz"), dir); err != nil {
		return "", err
	}
	if err := errors.Join(
		programs.Run(dir, binary, "backup", "verify", "--replay", "--from", dir),
		programs.Run(dir, binary, "restore", "--from", dir, "--data", n.Data, "--peer", n.Peer),
	); err != nil {
		return "", err
	}
	if err := p.StartSource(); err != nil {
		return "", err
	}
	return r.inventory(t.Context(), n)
}

// backupStatus is the state of the automatic backups.
type backupStatus struct {
	State, Verified string
	Plan            map[string]any
}

// addBackupPlan turns automatic backups on, and waits until the first is verified. The destination
// ends with the test, so a later version finds the plan but writes nothing.
func addBackupPlan(t testing.TB, n *harness.Node) error {
	const plan = `{"to":%q,"keep":3,"every_seconds":7200,"verify_every_seconds":3600,"point_in_time":false}`
	if err := n.Put(t.Context(), "/api/backup", fmt.Sprintf(plan, t.TempDir())); err != nil {
		return err
	}
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		var s backupStatus
		if err := n.Get(ctx, "/api/backup", &s); err != nil || s.Verified != "" {
			return err
		}
		return fmt.Errorf("no automatic backup is verified: the state is %s", s.State)
	})
}

// tellBackupPlan records the settings of the automatic backups. A restore pauses them.
func tellBackupPlan(ctx context.Context, n *harness.Node, tell func(string, ...any)) error {
	var s backupStatus
	if err := n.Get(ctx, "/api/backup", &s); err != nil {
		return err
	}
	to, _ := s.Plan["to"].(string)
	tell("backups to a directory: %v, keep %v, every %v s, verified every %v s, point in time: %v, paused: %v", filepath.IsAbs(to),
		s.Plan["keep"], s.Plan["every_seconds"], s.Plan["verify_every_seconds"], s.Plan["point_in_time"], s.State == "paused")
	return nil
}
