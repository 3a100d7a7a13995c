package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// folders names the data directories that each release has in testdata: of a killed primary, of a
// cleanly stopped one, and of the killed primary's standby.
var folders = []string{"killed", "closed", "standby"}

// dataGroups is the number of data groups with which the clusters start.
const dataGroups = 2

// logEnds returns the argument of the subcommand fingerprint that names the end of each group's
// log.
func (r Release) logEnds() string {
	groups := 1 + dataGroups
	if r.hasLevel3() {
		groups += len(classes)
	}
	if r.hasLevel4() {
		groups++ // for the class "confirmed"
	}
	ends := make([]string, groups)
	for g := range ends {
		ends[g] = fmt.Sprintf("%d=1000000000", g)
	}
	return strings.Join(ends, ",")
}

// file returns the path of a release's archived data directory or, with ".txt", of the release's
// recorded output for it.
func (r Release) file(folder, extension string) string {
	return filepath.Join("testdata", r.Version, folder+extension)
}

// versions holds the binaries of a primary and its standby.
type versions struct{ source, standby string }

// newPair prepares a primary and a standby with the given binaries.
func (r Release) newPair(t testing.TB, v versions) *harness.Pair {
	t.Helper()
	args := []string{"--groups", fmt.Sprint(dataGroups)}
	if r.hasLevel3() {
		args = append(args, directoryArgs(t)...)
	}
	if r.hasLevel4() {
		args = append(args, level4Args...)
	}
	if r.hasLevel5() {
		args = append(args, level5Args...)
	}
	return harness.NewPair(t, harness.PairOptions{
		Direct:        true,
		FrontEnds:     r.hasLevel4(),
		Args:          args,
		SourceBinary:  v.source,
		StandbyBinary: v.standby,
	})
}

// leave runs the release to write its data directories into testdata, and records what the release
// reads from them.
func (r Release) leave(t testing.TB) error {
	if err := os.MkdirAll(r.file("", ""), 0o755); err != nil {
		return err
	}
	old := versions{r.Binary(t), r.Binary(t)}
	p := r.newPair(t, old)
	source := p.Source.Node(1)
	if err := errors.Join(p.StartSource(), p.StartStandby(t.Context())); err != nil {
		return err
	}
	open, err := r.furnish(t, source)
	defer func() {
		for _, conn := range open {
			_ = conn.CloseDeadline(time.Now())
		}
	}()
	if err == nil {
		err = errors.Join(harness.Await(harness.Timeout, func(ctx context.Context) error {
			return furnished(ctx, source)
		}), p.WaitCaughtUp(harness.Timeout))
	}
	if err == nil && r.hasBackups() {
		err = errors.Join(r.takeBackup(t, p), r.recordBackup(t), p.WaitCaughtUp(harness.Timeout))
	}
	if err != nil {
		return err
	}
	p.Source.KillAll()
	p.Standby.KillAll()
	if err := errors.Join(
		pack(t, source.Data, r.file("killed", ".tar.gz")), pack(t, p.Standby.Node(1).Data, r.file("standby", ".tar.gz")),
		closeWell(t.Context(), source), pack(t, source.Data, r.file("closed", ".tar.gz")),
	); err != nil {
		return err
	}
	for _, folder := range folders {
		said, err := r.open(t, folder, old)
		if err == nil {
			err = os.WriteFile(r.file(folder, ".txt"), []byte(said), 0o644)
		}
		if err != nil {
			return fmt.Errorf("folder %s: %w", folder, err)
		}
	}
	return nil
}

// closeWell restarts a killed node, and stops it cleanly.
func closeWell(ctx context.Context, n *harness.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	if err := n.WaitReady(ctx); err != nil {
		return err
	}
	if code, err := n.Terminate(ctx); err != nil || code != 0 {
		return fmt.Errorf("it ended with %d, %w", code, err)
	}
	return nil
}

// open runs the given binaries on one of the release's data directories. It returns the
// fingerprints at the end of the replayed log, and the data that clients find. A standby is first
// promoted by a switchover.
func (r Release) open(t testing.TB, folder string, v versions) (string, error) {
	p := r.newPair(t, v)
	defer p.Source.Stop()
	defer p.Standby.Stop()
	n, binary := p.Source.Node(1), v.source
	if folder == "standby" {
		binary = v.standby
		if err := unpack(r.file("killed", ".tar.gz"), n.Data); err != nil {
			return "", err
		}
		n = p.Standby.Node(1)
	}
	if err := unpack(r.file(folder, ".tar.gz"), n.Data); err != nil {
		return "", err
	}
	prints, err := exec.CommandContext(t.Context(), binary, "fingerprint", "--data", n.Data, "--at", r.logEnds()).Output()
	if err != nil {
		return "", fmt.Errorf("fingerprint: %w: %s", err, prints)
	}
	if err := p.StartSource(); err != nil {
		return "", err
	}
	if folder == "standby" {
		if err := p.StartStandby(t.Context()); err != nil {
			return "", err
		}
		if err := takeOver(t.Context(), p); err != nil {
			return "", err
		}
	}
	found, err := r.inventory(t.Context(), n)
	return string(prints) + found, err
}

// takeOver performs a switchover once the standby has caught up.
func takeOver(ctx context.Context, p *harness.Pair) error {
	if err := p.WaitCaughtUp(harness.Timeout); err != nil {
		return err
	}
	_, err := p.Standby.Node(1).Switchover(ctx, time.Second)
	return err
}

// pack archives a data directory. Log files are preallocated and nearly empty, so they are stored
// as sparse files.
func pack(t testing.TB, dir, file string) error {
	path, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	holes := filepath.Join(t.TempDir(), "folder")
	if err := programs.Run(dir, "cp", "--archive", "--sparse=always", ".", holes); err != nil {
		return err
	}
	return programs.Run(holes, "tar", "--create", "--gzip", "--sparse", "--hard-dereference", "--owner=0", "--group=0", "--file", path, ".")
}

func unpack(file, dir string) error {
	path, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return programs.Run(dir, "tar", "--extract", "--gzip", "--no-same-owner", "--file", path)
}
