package autobackup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	firstRetry = 5 * time.Second // the delay after a failure doubles, up to lastRetry
	lastRetry  = 5 * time.Minute
	// standbyProbeInterval is how often a standby tests the destination that it needs after a
	// failover.
	standbyProbeInterval = time.Hour
	// startGrace is the time in which a new leader finds the newest backup, and reports none as
	// overdue.
	startGrace = time.Minute
	// promisedDelay is the time within which a continuous backup stores every change.
	promisedDelay = 10 * time.Second
	// writeDelay is the age at which a change is written. The rest of promisedDelay is for the write,
	// or for the election of a leader that resumes the backup.
	writeDelay = 6 * time.Second
)

// errReplace ends the run of a damaged backup, so that a new backup begins.
var errReplace = errors.New("the current backup is damaged, and is being replaced")

// job is the work of the leader for one revision of the plan.
type job struct {
	s        *Service
	plan     plan
	primary  bool
	started  time.Time
	replaced time.Time // when a damaged backup was last replaced; only keepVerifying uses it

	mu             sync.Mutex
	current        string    // ID of this cluster's newest complete backup
	until          time.Time // the recovery point
	complete       time.Time // see backup.Stored
	err, verifyErr error
	progress       string
}

// run works until ctx ends, and retries after every failure.
func (j *job) run(ctx context.Context) {
	for pauses := task.Doubling(firstRetry, lastRetry); ctx.Err() == nil; {
		work := j.standBy
		if j.primary {
			work = j.backUp
		}
		began := time.Now()
		if err := work(ctx); ctx.Err() == nil {
			j.s.o.Logger.Error("the automatic backup failed; retrying", "destination", j.plan.To, "error", err)
			j.setError(err)
		}
		if time.Since(began) > lastRetry {
			pauses.Reset()
		}
		task.Sleep(ctx, pauses.NextBackOff())
	}
	next := j.s.view.Load().plan
	if !next.PointInTime || next.To != j.plan.To || next.S3.Endpoint != j.plan.S3.Endpoint {
		j.s.release(ctx, j.status().Backup) // no node will resume this backup
	}
}

// standBy tests the destination regularly, until a test fails.
func (j *job) standBy(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := j.s.probe(ctx, probeRequest{To: j.plan.To, S3: j.plan.S3}, func(string) {}); err != nil {
			return err
		}
		j.setError(nil)
		task.Sleep(ctx, standbyProbeInterval)
	}
	return nil
}

// backUp takes and verifies backups until it fails or ctx ends.
func (j *job) backUp(ctx context.Context) error {
	recipients, err := backup.ParsePublicKeys(j.plan.EncryptTo)
	if err != nil {
		return err
	}
	o := j.s.runOptions(recipients, j.s.shareHeartbeat)
	if o.To, err = j.s.open(ctx, j.plan.To, j.plan.S3); err != nil {
		return err
	}
	o.Progress = j.reporter("copying a snapshot")
	o.SkipVerify = true // keepVerifying does that
	newest, err := j.newest(ctx, o.To)
	if err != nil {
		return err
	}
	var verifying sync.WaitGroup
	defer verifying.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	verifying.Go(func() {
		cancel(panics.Try(o.Logger, panics.Task, func() error { return j.keepVerifying(ctx, o.To) }))
	})
	if j.plan.PointInTime {
		err = j.continuously(ctx, o, newest)
	} else {
		err = j.periodically(ctx, o, newest)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// newest returns this cluster's newest backup, or nil if that is damaged or has other encryption
// keys than the plan.
func (j *job) newest(ctx context.Context, place backup.Place) (*backup.Backup, error) {
	list, err := backup.List(ctx, place)
	if err != nil {
		return nil, err
	}
	list = backup.Own(list, j.s.o.Groups.ClusterID())
	j.mu.Lock()
	j.current = ""
	for _, b := range list { // after a failover, the former primary's backup has the recovery point
		if b.State != backup.Unreadable && b.Until.After(j.until) {
			j.until = b.Until
		}
	}
	j.mu.Unlock()
	for _, b := range slices.Backward(list) {
		if b.Cluster != j.s.o.Groups.ClusterID() {
			continue
		}
		if b.State == backup.Whole && j.s.refresh().record.Damaged[b.ID] == "" && slices.Equal(b.EncryptedTo, j.plan.EncryptTo) {
			return b, nil
		}
		j.s.release(ctx, b.ID)
		break
	}
	return nil, nil
}

func (j *job) continuously(ctx context.Context, o backup.RunOptions, newest *backup.Backup) error {
	o.Follow = true
	o.HandOver = true
	o.Pace.Renew = seconds(j.plan.EverySeconds)
	o.Pace.Piece = writeDelay
	o.Previous = func() *backup.Backup { return newest }
	o.Erased = j.s.o.Erased
	o.Stored = j.stored
	o.Failed = j.setError
	_, err := backup.Run(ctx, o)
	return err
}

func (j *job) periodically(ctx context.Context, o backup.RunOptions, newest *backup.Backup) (err error) {
	every := seconds(j.plan.EverySeconds)
	for err == nil {
		if newest != nil && !newest.Predates(j.s.o.Erased()) {
			due := min(every, every-j.s.now().Sub(newest.Until))
			if due > 0 {
				j.stored(backup.Stored{ID: newest.ID, Until: newest.Until})
			}
			task.Sleep(ctx, due)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		newest, err = backup.Run(ctx, o)
	}
	return err
}

func (j *job) stored(s backup.Stored) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.current = s.ID
	j.until = s.Until.UTC()
	j.complete = s.Complete
	j.err = nil
}

// reporter returns a callback that shows the progress of some work in the status.
func (j *job) reporter(work string) func(done, total int64) {
	var progress units.Progress
	return func(done, total int64) {
		j.mu.Lock()
		defer j.mu.Unlock()
		switch text := progress.Describe(time.Now(), done, total); {
		case total == 0:
			j.progress = "measuring a snapshot: " + text
		case done < total:
			j.progress = work + ": " + text
		default:
			j.progress = ""
		}
	}
}

func (j *job) setError(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = err
	j.progress = ""
}

// late reports whether a continuous backup may be missing a change that is older than
// promisedDelay. A new leader has that long to find out. The caller holds j.mu.
func (j *job) late() bool {
	return j.plan.PointInTime && min(time.Since(j.started), time.Since(j.complete)) > promisedDelay
}

func (j *job) status() api.BackupStatus {
	r := j.s.view.Load().record
	now := j.s.now()
	j.mu.Lock()
	defer j.mu.Unlock()
	s := api.BackupStatus{State: api.BackupStandby, Node: api.NodeName(j.s.o.Groups.Self()), Error: errorText(j.err)}
	if !j.primary {
		return s
	}
	s.Backup = j.current
	s.Until = j.until
	s.Progress = j.progress
	s.Verified = r.Verified
	s.VerifyError = errorText(j.verifyErr)
	s.Damaged = slices.Sorted(maps.Values(r.Damaged))
	s.Overdue = time.Since(j.started) > startGrace && now.Sub(cmp.Or(j.until, j.plan.Since)) > j.plan.allowedAge()
	s.Overdue = s.Overdue || (r.Backup != "" && j.late())
	switch {
	case j.err != nil, j.verifyErr != nil, r.Damaged[j.current] != "", s.Overdue && j.current != "":
		s.State = api.BackupFailing
	case j.current == "" || r.Backup != j.current || (j.plan.PointInTime && j.complete.IsZero()):
		s.State = api.BackupStarting
	default:
		s.State = api.BackupRunning
	}
	return s
}
