package upgrade

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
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
