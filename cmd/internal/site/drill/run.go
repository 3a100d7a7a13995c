package drill

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	stallTimeout   = 30 * time.Minute // how long a drill may make no progress
	witnessTimeout = 30 * time.Second
	followTimeout  = 5 * time.Second // the time for a group to reconnect to another node of the primary
	roomInterval   = 16 << 20        // bytes copied between two checks of the free disk space
	stderrKept     = 1024            // bytes of the child's log that a report quotes
)

// run is the state of one drill, which promotes and tests a copy of the standby.
type run struct {
	s       *Service
	keep    time.Duration
	report  api.DrillReport
	plan    Plan
	outcome *Outcome
	child   *exec.Cmd // nil if none runs
}

func newRun(s *Service, r request) *run {
	set := s.o.Groups
	return &run{s: s, keep: r.keep, report: api.DrillReport{
		ID: r.id, Result: api.DrillFailed, By: r.by, Started: time.Now().UnixMilli(), Node: set.Self(), Cluster: set.ClusterID(),
		Primary: set.Link(groups.System).Source, Version: s.o.Version, Level: set.Level(groups.System),
		Groups: []api.DrillGroup{}, Vhosts: []api.DrillVhost{},
		NotTested: []string{
			"the detection of an outage", "the routing of clients to this site", "shovels and federation", "the other nodes' disks",
		},
	}}
}

func (d *run) note(e Event) {
	switch {
	case e.Check != nil:
		d.report.Checks = append(d.report.Checks, *e.Check)
	case e.Done != nil:
		d.outcome = e.Done
	case e.Step != "":
		d.s.mu.Lock()
		defer d.s.mu.Unlock()
		d.s.status.Step = e.Step
	}
}

func (d *run) run(ctx context.Context) {
	ctx, cancel := activity.WithStallTimeout(ctx, stallTimeout)
	defer cancel()
	check := func(name string, run func(context.Context) (string, error)) bool {
		return Check(d.note, name, func() (string, error) { return run(ctx) })
	}
	// The standby's copy is tested even if the checks of replication and the witness fail, because
	// that test matters most during an outage.
	following := check("replication", d.replication)
	witnessed := check("witness", d.witness)
	if !check("snapshot", d.snapshot) || !d.rehearse(ctx) {
		return
	}
	d.report.CopyVersion = d.outcome.Version
	d.report.Vhosts = d.outcome.Vhosts
	if following && check("replication afterwards", d.replication) && witnessed {
		d.report.Result = api.DrillPassed
	}
	if d.keep > 0 {
		d.report.KeptAt, d.report.KeptUntil = d.outcome.AMQP, time.Now().Add(d.keep).UnixMilli()
	}
}

// replication checks that every group is replicating from the primary, which implies that no
// fingerprint has differed from the primary's.
func (d *run) replication(ctx context.Context) (string, error) {
	for began := time.Now(); ; {
		lag, err := following(d.s.o.Link())
		if err == nil || time.Since(began) > followTimeout || ctx.Err() != nil {
			return fmt.Sprintf("every group replicates, at most %.1f s behind, and no fingerprint has differed", lag), err
		}
		time.Sleep(followTimeout / 50)
	}
}

func following(l api.Link) (lag float64, err error) {
	if l.Role != "standby" || len(l.Groups) == 0 {
		return 0, errors.New("this node does not replicate from a primary: see `understudy standby status`")
	}
	for _, g := range l.Groups {
		switch {
		case g.Error != nil:
			return 0, fmt.Errorf("group %d is %s: %s", g.Group, g.State, *g.Error)
		case g.State == string(link.Halted) || g.ContactAge == nil || *g.ContactAge > followTimeout.Seconds():
			return 0, fmt.Errorf("group %d has no contact with the primary: see `understudy standby status`", g.Group)
		}
		lag = max(lag, g.LagSeconds)
	}
	return lag, nil
}

func (d *run) witness(ctx context.Context) (string, error) {
	if d.s.o.Witness == nil {
		return "", Skipped("this node has no witness, so a failover needs an operator")
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	return "the witness honours conditional writes on its scratch key", d.s.o.Witness(ctx, d.report.ID)
}

// snapshot writes every group's state to the scratch directory, from other nodes if necessary.
func (d *run) snapshot(ctx context.Context) (string, error) {
	if err := d.s.o.Memory(); err != nil {
		return "", err
	}
	d.plan = Plan{Dir: d.s.o.Dir.Path(scratchDir), Seed: wire.Seed{ID: d.report.ID, Cluster: d.report.Cluster}}
	d.plan.Seed.Generation = d.s.o.Groups.Link(groups.System).SourceGeneration
	if d.s.o.Dir.Encrypting() != nil {
		d.plan.Key = (*[atrest.KeyBytes]byte)(atrest.NewKey().Secret())
	}
	if err := d.plan.FS().MkdirAll(d.plan.Dir, 0o700); err != nil {
		return "", err
	}
	for _, r := range d.s.o.Groups.Replicas() {
		if err := d.export(ctx, r); err != nil {
			return "", fmt.Errorf("group %d: %w", r.ID, err)
		}
	}
	return fmt.Sprintf("%d groups and %d bytes were read and copied", len(d.plan.Seed.Files), d.s.copied.Load()), nil
}

func (d *run) export(ctx context.Context, r *groups.Replica) (err error) {
	export, err := d.s.o.Groups.Node().LinkLog(r.Raft()).Export(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, export.Close()) }()
	out, err := d.plan.FS().Create(link.SeedPath(d.plan.Dir, r.ID), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	sum := sha256.New()
	size, err := export.WriteTo(io.MultiWriter(&meter{ctx: ctx, s: d.s}, sum, out))
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	d.plan.Seed.Files = append(d.plan.Seed.Files, wire.SeedFile{
		Position:    wire.Position{Group: r.ID, Position: entry.Position{Index: export.Index(), Term: export.Term(), Hash: export.Hash}},
		Fingerprint: export.Fingerprint, Stamp: export.Stamp, Bytes: size, SHA256: hex.EncodeToString(sum.Sum(nil)),
	})
	d.report.Groups = append(d.report.Groups, api.DrillGroup{
		Group: r.ID, Index: export.Replayed, Stamp: export.Stamp, Fingerprint: fmt.Sprintf("%016x", export.Fingerprint), Bytes: size,
	})
	return nil
}

// meter counts the copied snapshot bytes, and stops copying when the disk could not hold them a
// second time, in the store of the drill's child process.
type meter struct {
	ctx  context.Context
	s    *Service
	next int64 // the number of copied bytes at which to check the free space again
}

func (m *meter) Write(b []byte) (int, error) {
	if copied := m.s.copied.Add(int64(len(b))); copied >= m.next {
		m.next = copied + roomInterval
		if m.s.o.Spare() < copied+childBytes+2*roomInterval {
			return 0, fmt.Errorf("the disk is too full for a copy, after %d MiB: a drill needs twice the size of the data above --disk-free-min", copied>>20)
		}
	}
	activity.Note(m.ctx, "copying")
	return len(b), context.Cause(m.ctx)
}

// childBytes is the disk space allowed for the Raft log of the drill's child process.
const childBytes = 256 << 20

// rehearse has a child process promote and use the copy of the standby, and reports whether all its
// checks have passed.
func (d *run) rehearse(ctx context.Context) bool {
	var log head
	events, err := d.spawn(&log)
	if err == nil {
		process := d.child.Process
		defer context.AfterFunc(ctx, func() { _ = process.Kill() })()
		for in := json.NewDecoder(events); d.outcome == nil; {
			var e Event
			if in.Decode(&e) != nil {
				break
			}
			activity.Note(ctx, "testing the copy")
			d.note(e)
			if e.Check != nil && e.Check.Result == api.DrillFailed {
				return false
			}
		}
		if d.outcome != nil {
			return true
		}
		err = errors.Join(context.Cause(ctx), d.stop())
	}
	return Check(d.note, "copy", func() (string, error) {
		return "", fmt.Errorf("the process of the copy has ended early (%v): %s", err, strings.TrimSpace(log.String()))
	})
}

// spawn starts the child process that runs the standby's copy. It gets none of the node's settings.
func (d *run) spawn(log io.Writer) (events io.Reader, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, d.s.o.Child...)
	// Limit the child process's CPU use, so that the running standby keeps the remaining processors.
	cmd.Env = []string{"GOMAXPROCS=1"}
	cmd.Stderr = log
	in, inErr := cmd.StdinPipe()
	events, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	d.child = cmd
	_ = json.NewEncoder(in).Encode(d.plan) // a child that receives no plan exits
	return events, nil
}

// stop ends the drill's child process, and returns how it has ended.
func (d *run) stop() error {
	if d.child == nil {
		return nil
	}
	_ = d.child.Process.Kill() // it may have exited
	err := d.child.Wait()
	d.child = nil
	return err
}

func (d *run) release() {
	_ = d.stop()
	d.s.removeCopy()
}

// head keeps the first stderrKept bytes of the child process's standard error, which name the cause
// of a crash.
type head struct{ kept bytes.Buffer }

func (t *head) Write(b []byte) (int, error) {
	t.kept.Write(b[:min(len(b), stderrKept-t.kept.Len())])
	return len(b), nil
}

func (t *head) String() string { return t.kept.String() }
