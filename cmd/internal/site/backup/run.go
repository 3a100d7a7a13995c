package backup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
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
	Keep      int // number of intact backups to keep; 0 keeps all
	Version   string
	Logger    *slog.Logger
	// Progress is called with the received and the total bytes of the snapshots. The total is 0 while
	// the node measures them. Progress may be nil.
	Progress func(done, total int64)
	Pace     Pace // zero is DefaultPace

	// Transport, if set, carries the requests to the cluster in place of Host, TokenFile and TLS.
	Transport http.RoundTripper
	// Stored is called whenever a continuous backup has polled the cluster, and Failed with each error
	// that is retried. Both may be nil.
	Stored func(Stored)
	Failed func(error)
	// Previous returns the backup to continue, or nil for a new one. If Previous is nil, the run
	// searches the storage.
	Previous func() *Backup
	// Erased returns the time of the cluster's last erasure. A continuous backup that began before it is
	// replaced, so that it can be removed. Erased may be nil.
	Erased func() time.Time
	// HandOver ends a continuous backup without reading the last entries, because another run will
	// resume it.
	HandOver bool
	// SkipVerify leaves the verification of new backups to the caller.
	SkipVerify bool
	// SendsProgress lets Send begin the archive with notes of its progress, which older receivers refuse.
	SendsProgress bool
}

// Stored describes how far a continuous backup has come.
type Stored struct {
	ID    string
	Until time.Time // the recovery point, by the cluster's clock
	// Complete is a time, by this host's clock, before which every commit is provably stored. Unlike
	// Until, it advances while the cluster is idle. It is zero until the cluster has given a proof.
	Complete time.Time
}

// Pace holds the intervals and timeouts of a backup run.
type Pace struct {
	Poll    time.Duration // interval between polls for new entries
	Piece   time.Duration // time after the commit of its oldest entry at which a log piece is written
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

// Run takes a backup, verifies it, and returns its description. It fails if the cluster cannot be
// read or the storage cannot be written, or if the new backup is damaged, which it then removes. With
// Follow it keeps storing new entries until ctx ends, and then returns no backup and no error. A
// later call with Follow resumes that backup if the cluster still has the log, and otherwise starts
// a new one.
func Run(ctx context.Context, o RunOptions) (*Backup, error) {
	host, closeDialer := dialer.On(o.Host)
	defer closeDialer()
	o.Host = host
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
	if err := r.upkeep(ctx, t.id, true); err != nil {
		return nil, errors.Join(fmt.Errorf("no backup was taken, because the storage has damaged it: %w", err), t.discard())
	}
	t.watch.restorable(t.until)
	return t.describe(), nil
}

// run is the state of one call of Run.
type run struct {
	o         RunOptions
	began     time.Time    // when the latest backup was started
	restarted time.Time    // when a backup that could not continue was last replaced
	repaired  time.Time    // when the replacement of a damaged backup was last started
	due       chan string  // the backup to verify next
	damaged   atomic.Value // the ID of the last backup that has failed its verification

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
		o.Stored = func(Stored) {}
	}
	if o.Failed == nil {
		o.Failed = func(error) {}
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

// job returns the fields of a heartbeat that tell this run's job from the others.
func (r *run) job() wire.Beat {
	const named = 8 // the newest backups may be unfinished, or those of another job
	b := wire.Beat{Destination: r.o.To.String(), Continuous: r.o.Follow}
	if store, ok := r.o.To.(*bucket); ok {
		b.Host = store.client.EndpointURL().Host
	}
	f, local := r.o.To.(folder)
	if !local {
		return b
	}
	b.Host, _ = os.Hostname()   // without a name, the path alone counts
	ids, _ := f.fs.List(f.path) // the backup itself reports a failure of the directory
	ids = slices.DeleteFunc(ids, func(name string) bool { return !isID(name) })
	slices.Sort(ids)
	for _, id := range ids[max(0, len(ids)-named):] {
		b.Earlier = append(b.Earlier, wire.BackupName(id))
	}
	return b
}

func (r *run) taking(id string) *taking {
	t := &taking{o: &r.o, id: id, tap: link.NewTap(r.o.Host, id, r.o.TokenFile, r.o.TLS)}
	if r.o.Transport != nil {
		t.tap = link.NewTapThrough(r.o.Transport, id)
	}
	t.watch = newWatch(t.tap, r.o.Sources)
	t.watch.encrypted = len(r.o.EncryptTo.keys) > 0
	if r.o.Transport == nil && r.o.To != nil { // a node watches its own backups
		t.watch.job = r.job()
	}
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
