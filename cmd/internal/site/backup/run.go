package backup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link"
)

// RunOptions say what is backed up, and where to.
type RunOptions struct {
	Host      platform.Host // has the network to the source, and the token file
	Sources   []string      // HOST:LINKPORT of the source's nodes
	TokenFile string
	TLS       *tls.Config // nil is plain
	To        Place
	EncryptTo Recipients
	Follow    bool
	Keep      int // whole backups that are kept; 0 keeps all
	Version   string
	Logger    *slog.Logger
	// Progress is told how many bytes of how many have come of the snapshots; may be nil.
	Progress func(done, total int64)
	Pace     Pace // zero is DefaultPace
}

// Pace is when things are due.
type Pace struct {
	Look    time.Duration // between looks for new entries
	Piece   time.Duration // in which an entry is written at the latest, but for the time that a look and the writing take
	Mark    time.Duration // after which it is noted that nothing has come
	Renew   time.Duration // of a backup that is followed, until the next one begins
	Again   time.Duration // from one beginning to the next at least, where backups break off
	Timeout time.Duration // for a source that does not answer, and for its proof of what is committed
	Retry   time.Duration // after a failure of the place, or of the source
}

// DefaultPace is Run's.
var DefaultPace = Pace{
	Look: time.Second, Piece: 8 * time.Second, Mark: 5 * time.Minute, Renew: 7 * 24 * time.Hour, Again: 10 * time.Minute,
	Timeout: 15 * time.Second, Retry: 5 * time.Second,
}

// beginTries is how often a backup is begun anew, where it is not to follow.
const beginTries = 5

// Run takes a backup. With Follow it goes on until ctx ends, which is no error then: later it goes
// on from there, while the source has its log, or begins another backup. Errors: the source cannot
// be read, or the place not be written.
func Run(ctx context.Context, o RunOptions) (*Backup, error) {
	if o.Pace == (Pace{}) {
		o.Pace = DefaultPace
	}
	if o.Progress == nil {
		o.Progress = func(int64, int64) {}
	}
	r := &run{o: o}
	if o.Follow {
		return nil, r.follow(ctx)
	}
	t, err := r.begin(ctx, beginTries)
	if err != nil {
		return nil, err
	}
	defer t.leave()
	r.prune(ctx, t.m.Seed.Cluster)
	return t.describe(), nil
}

// run is one of Run's.
type run struct {
	o     RunOptions
	began time.Time   // the newest beginning
	due   chan string // the cluster whose backups the pruner is to prune next
}

// begin takes a whole backup, if need be in several tries; 0 is for no end of them. What a try
// leaves goes.
func (r *run) begin(ctx context.Context, tries int) (*taking, error) {
	for try := 1; ; try++ {
		t := r.taking(newID(time.Now()))
		err := t.begin(ctx)
		if err == nil {
			return t, nil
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
		r.o.Logger.Warn("the backup must start again", "error", err)
		pause(ctx, r.o.Pace.Retry)
	}
}

func (r *run) taking(id string) *taking {
	t := &taking{o: &r.o, id: id, tap: link.NewTapOn(r.o.Host, id, r.o.TokenFile, r.o.TLS)}
	t.watch = newWatch(t.tap, r.o.Sources)
	t.watch.encrypted = len(r.o.EncryptTo.keys) > 0
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.watch.run(ctx)
	}()
	t.stop = func() {
		stop()
		<-done
		t.tap.Close()
	}
	return t
}
