package backup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
)

// RunOptions name the cluster to back up and the destination.
type RunOptions struct {
	Host      platform.Host // provides the network to the cluster, and the token file
	Sources   []string      // HOST:LINKPORT of the cluster's nodes
	TokenFile string
	TLS       *tls.Config // nil means no TLS
	To        Place
	EncryptTo Recipients
	Follow    bool
	Keep      int // number of usable backups to keep; 0 keeps all
	Version   string
	Logger    *slog.Logger
	// Progress is called with the received and the total bytes of the snapshots. It may be nil.
	Progress func(done, total int64)
	Pace     Pace // zero is DefaultPace

	// Transport, if set, carries the requests to the cluster in place of Host, TokenFile and TLS.
	Transport http.RoundTripper
	// Stored is called with the ID and the recovery point of a continuous backup whenever that has
	// polled the cluster, and Failed with each error that is retried. Both may be nil.
	Stored func(id string, until time.Time)
	Failed func(error)
	// Resumes reports whether a stored backup may be continued. If it is nil, any backup may.
	Resumes func(id string) bool
	// HandOver ends a continuous backup without a final write, because another run will resume it.
	HandOver bool
}

// Pace holds the intervals and timeouts of a backup run.
type Pace struct {
	Poll    time.Duration // interval between polls for new entries
	Piece   time.Duration // age of the oldest buffered entry at which a log piece is written
	Mark    time.Duration // idle time after which an empty log piece advances the recovery point
	Renew   time.Duration // age at which a continuous backup is replaced by a new one
	Again   time.Duration // minimum time between the starts of two continuous backups
	Timeout time.Duration // how long to wait for the cluster to respond, and to prove its commit index
	Retry   time.Duration // delay after a failure of the storage or of the cluster
}

// DefaultPace has the intervals and timeouts that Run uses if RunOptions.Pace is zero.
var DefaultPace = Pace{
	Poll: time.Second, Piece: 8 * time.Second, Mark: 5 * time.Minute, Renew: 7 * 24 * time.Hour, Again: 10 * time.Minute,
	Timeout: 15 * time.Second, Retry: 5 * time.Second,
}

// beginTries is the number of attempts at a backup that is not continuous.
const beginTries = 5

// Run takes a backup and returns its description. It fails if the cluster cannot be read or the
// storage cannot be written, or if older backups are to be removed and the new one is damaged. With
// Follow it keeps storing new entries until ctx ends, and then returns no backup and no error. A
// later call with Follow resumes that backup if the cluster still has the log, and otherwise starts
// a new one.
func Run(ctx context.Context, o RunOptions) (*Backup, error) {
	r := newRun(o)
	defer r.cancel()
	if o.Follow {
		return nil, r.follow(ctx)
	}
	t, err := r.begin(ctx, beginTries)
	if err != nil {
		return nil, err
	}
	defer t.leave()
	if err := r.prune(ctx, t.m.Seed.Cluster, ""); err != nil {
		return nil, err
	}
	return t.describe(), nil
}

// run is the state of one call of Run.
type run struct {
	o     RunOptions
	began time.Time   // when the latest backup was started
	due   chan string // the cluster whose backups the pruner is to prune next

	// lifetime bounds the heartbeats, so that none continue after a panic.
	lifetime context.Context
	cancel   context.CancelFunc
}

func newRun(o RunOptions) *run {
	if o.Pace == (Pace{}) {
		o.Pace = DefaultPace
	}
	if o.Progress == nil {
		o.Progress = func(int64, int64) {}
	}
	if o.Stored == nil {
		o.Stored = func(string, time.Time) {}
	}
	if o.Failed == nil {
		o.Failed = func(error) {}
	}
	if o.Resumes == nil {
		o.Resumes = func(string) bool { return true }
	}
	r := &run{o: o}
	r.lifetime, r.cancel = context.WithCancel(context.Background())
	return r
}

// begin takes a complete backup in at most tries attempts; 0 means unlimited attempts. It removes
// the files of each failed attempt.
func (r *run) begin(ctx context.Context, tries int) (*taking, error) {
	for try := 1; ; try++ {
		t := r.taking(newID(time.Now()))
		err := t.begin(ctx)
		if err == nil {
			return t, nil
		}
		if r.o.HandOver && t.completing && ctx.Err() != nil { // the next run may have resumed this backup already
			t.stop()
			return nil, err
		}
		t.leave()
		if left := t.discard(); left != nil {
			err = fmt.Errorf("%w; the incomplete backup %s could not be removed: %w", err, t.id, left)
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("interrupted: no backup was taken: %w", cmp.Or(context.Cause(ctx), err))
		}
		if tries > 0 && (try == tries || ofPlace(err) || errors.Is(err, errNobody)) {
			return nil, err
		}
		r.o.Failed(err)
		r.o.Logger.Warn("the backup must start again", "error", err)
		task.Sleep(ctx, r.o.Pace.Retry)
	}
}

func (r *run) taking(id string) *taking {
	t := &taking{o: &r.o, id: id, tap: link.NewTapOn(r.o.Host, id, r.o.TokenFile, r.o.TLS)}
	if r.o.Transport != nil {
		t.tap = link.NewTapThrough(r.o.Transport, id)
	}
	t.watch = newWatch(t.tap, r.o.Sources)
	t.watch.encrypted = len(r.o.EncryptTo.keys) > 0
	ctx, stop := context.WithCancel(r.lifetime)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer panics.Recover(r.o.Logger, panics.Task, nil)
		t.watch.run(ctx, r.o.Logger)
	}()
	t.stop = func() {
		stop()
		<-done
		t.tap.Close()
	}
	return t
}
