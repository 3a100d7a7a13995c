package rehearsal

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/drill"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	startTimeout     = 10 * time.Minute
	progressInterval = 10 * time.Second
	anyLoopback      = "127.0.0.1:0"
)

// rehearsal is the state of the child process that tests a copy of the standby.
type rehearsal struct {
	plan    drill.Plan
	o       node.Options
	node    *node.Node
	outcome drill.Outcome
}

// Run reads a drill.Plan from in and writes drill.Events to out. It returns after a failed check,
// or when in ends. Of o it uses the version, the logger and Fatal.
func Run(ctx context.Context, in io.Reader, out io.Writer, o node.Options) error {
	r := &rehearsal{o: o, outcome: drill.Outcome{Version: o.Version}}
	if json.NewDecoder(in).Decode(&r.plan) != nil || r.plan.Dir == "" {
		return errors.New("standard input has no plan: only a node starts this process")
	}
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // the OOM killer then picks the copy, not the standby
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer panics.Recover(o.Logger, panics.Task, nil)
		defer cancel()
		_, _ = io.Copy(io.Discard, in)
	}()
	c := config.Default()
	c.Data = filepath.Join(r.plan.Dir, "data")
	c.Groups = len(r.plan.Seed.Files) - 1
	c.AMQP = anyLoopback
	c.Peer = anyLoopback
	c.Admin = ""
	c.MemoryHigh = 0
	c.DiskFreeMin = "0"
	r.o.Config, r.o.FS, r.o.NoBridges = c, r.plan.FS(), true
	emit := func(e drill.Event) { _ = json.NewEncoder(out).Encode(e) } // a parent that is gone ends ctx
	work := activity.Sample(ctx, progressInterval, func() { emit(drill.Event{}) })
	for _, step := range []struct {
		name string
		run  func(context.Context) (string, error)
	}{{"checksums", r.verify}, {"promotion", r.promote}, {"start", r.start}, {"session", r.resume}, {"messages", r.exchange}} {
		if !drill.Check(emit, step.name, func() (string, error) { return step.run(work) }) {
			return errors.New("a check has failed")
		}
	}
	emit(drill.Event{Done: &r.outcome})
	<-ctx.Done()
	return nil
}

func (r *rehearsal) verify(ctx context.Context) (string, error) {
	for _, f := range r.plan.Seed.Files {
		file, err := r.o.FS.Open(link.SeedPath(r.plan.Dir, f.Position.Group))
		if err != nil {
			return "", err
		}
		sum := sha256.New()
		_, err = io.Copy(io.MultiWriter(sum, activity.Writer(ctx, "verifying")), file)
		if err = errors.Join(err, file.Close()); err != nil {
			return "", err
		}
		if hex.EncodeToString(sum.Sum(nil)) != f.SHA256 {
			return "", fmt.Errorf("the copy of group %d is damaged: it differs from what was written; check this node's disk",
				f.Position.Group)
		}
	}
	return "the copy reads back as it was written", nil
}

func (r *rehearsal) promote(ctx context.Context) (string, error) {
	restored, err := node.Restore(ctx, node.RestoreOptions{Options: r.o, Past: snapshots{r.plan}})
	if err != nil {
		return "", err
	}
	for i, f := range r.plan.Seed.Files {
		if g, want := restored.Groups[i], fmt.Sprintf("%016x", f.Fingerprint); g.Fingerprint != want {
			return "", fmt.Errorf("the copy of group %d has the fingerprint %s, but the standby had %s", g.Group, g.Fingerprint, want)
		}
	}
	return "every group was loaded, had the standby's fingerprint, and was promoted", nil
}

func (r *rehearsal) start(ctx context.Context) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if r.node, err = node.Start(ctx, r.o); err != nil {
		return "", err
	}
	select {
	case <-r.node.Started():
	case <-ctx.Done():
		return "", fmt.Errorf("the promoted copy does not become ready: %w", r.node.Ready())
	}
	r.outcome.AMQP = fmt.Sprintf("127.0.0.1:%d", r.node.Listeners()[0].Port)
	r.count()
	return "the promoted copy accepts clients", nil
}

// snapshots presents a drill's snapshots to node.Restore as a backup without log entries.
type snapshots struct{ plan drill.Plan }

func (s snapshots) Seed() wire.Seed { return s.plan.Seed }

func (s snapshots) Fetch(_ context.Context, fs vfs.FS, dir string) error {
	err := fs.MkdirAll(dir, 0o700)
	for _, f := range s.plan.Seed.Files {
		err = errors.Join(err, fs.Rename(link.SeedPath(s.plan.Dir, f.Position.Group), link.SeedPath(dir, f.Position.Group)))
	}
	return err
}

func (snapshots) Entries(context.Context, func(uint64, wire.Item) error) error { return nil }

// InPlace tells the restore that the snapshots are already on disk, so fetching them needs no
// space.
func (snapshots) InPlace() {}
