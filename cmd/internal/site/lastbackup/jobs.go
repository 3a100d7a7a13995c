package lastbackup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// jobPrefix begins the names of the jobs' parameters in the system group. The zero byte hides them from the API.
	jobPrefix = "\x00backup/job/"
	// A token that may only read can add jobs, so their number, size and rate of change are bounded.
	jobsKept     = 32
	jobTextBytes = 256
	jobInterval  = time.Second
	// jobPrecision is the progress of a continuous backup that is worth a log entry.
	jobPrecision  = 2 * time.Minute
	commitTimeout = 4 * time.Second
)

// job is the value of a parameter.
type job struct {
	health.BackupJob
	Deployment string `json:"deployment"` // a restored cluster has another, and none of its original's jobs

	due   time.Time // when a report is to be stored
	moved string    // the host of the stored job whose last backup the report's directory has, if any
}

func (j *job) parameter() string {
	return strings.TrimSuffix(fmt.Sprint(jobPrefix, j.Continuous, "/", j.Destination, "\x00", j.Host), "\x00")
}

// continues reports whether a report is of a stored job. Equal paths on two hosts are different directories,
// unless the one has the backups of the other.
func (j *job) continues(old job) bool {
	moved := j.Destination == old.Destination && j.moved == old.Host
	return j.Continuous == old.Continuous && (moved || j.SharesDestination(old.BackupJob))
}

func shortened(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), jobTextBytes)], "")
}

// Jobs keeps the last backup of each outside job, so that a running job does not hide one that has stopped.
type Jobs struct {
	groups *groups.Set
	woken  task.Signal

	mu       sync.Mutex
	reported map[string]job // not stored yet, by parameter
}

// NewJobs returns a Jobs.
func NewJobs(set *groups.Set) *Jobs {
	return &Jobs{groups: set, woken: task.NewSignal(), reported: map[string]job{}}
}

// Note records the heartbeat of a complete backup.
func (x *Jobs) Note(b *wire.Beat) {
	if len(b.Reader) > jobTextBytes {
		return
	}
	j := job{BackupJob: health.BackupJob{
		Destination: shortened(b.Destination), Host: shortened(b.Host),
		Continuous: b.Continuous, Reader: b.Reader, Until: min(b.Restorable, time.Now().UnixMilli()),
	}}
	urgent := j.Continuous
	for _, old := range x.List() {
		urgent = urgent || (old.Continuous && j.SharesDestination(old))
		if old.Continuous == j.Continuous && old.Destination == j.Destination && slices.Contains(b.Earlier, old.Reader) {
			j.moved = old.Host
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	waiting, known := x.reported[j.parameter()]
	switch {
	case known:
		j.due = waiting.due
	case len(x.reported) >= jobsKept:
		return
	case !urgent: // an entry at once would make every single backup differ from an idle cluster's state
		j.due = time.Now().Add(jobPrecision)
	}
	x.reported[j.parameter()] = j
	x.woken.Wake()
}

// stored returns the jobs of all deployments, and the id of this one. It does not wait for a group that is stuck.
func (x *Jobs) stored() (jobs []job, deployment string) {
	x.groups.TryView(groups.System, func(m *core.View) {
		deployment = m.Deployment()
		for _, p := range m.Parameters() {
			if j := (job{}); strings.HasPrefix(p.Name, jobPrefix) && json.Unmarshal([]byte(p.Value), &j) == nil {
				jobs = append(jobs, j)
			}
		}
	})
	return jobs, deployment
}

// List returns this deployment's jobs.
func (x *Jobs) List() (list []health.BackupJob) {
	jobs, deployment := x.stored()
	for _, j := range jobs {
		if j.Deployment == deployment {
			list = append(list, j.BackupJob)
		}
	}
	return list
}

// Forget removes the job whose last backup has read the log under a name, and reports whether it has done so.
func (x *Jobs) Forget(ctx context.Context, reader string) bool {
	jobs, _ := x.stored()
	i := slices.IndexFunc(jobs, func(j job) bool { return j.Reader == reader })
	return i >= 0 && x.groups.ReadOnly() == nil && x.commit(ctx, jobs[i].parameter(), "") == nil
}

// Task returns the task that stores the reports.
func (x *Jobs) Task() task.Task {
	return task.Task{Name: "jobs of outside backups", Interval: time.Hour, Wake: x.woken, Step: x.store}
}

func (x *Jobs) store(ctx context.Context) (again error) {
	x.mu.Lock()
	reported := maps.Clone(x.reported)
	x.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(reported)) {
		if j := reported[name]; time.Now().Before(j.due) || x.update(ctx, j) != nil { // a single backup does not repeat its report
			again = task.After(jobInterval)
			continue
		}
		x.mu.Lock()
		if x.reported[name] == reported[name] {
			delete(x.reported, name)
		}
		x.mu.Unlock()
	}
	return again
}

// update stores a report, unless it has no news.
func (x *Jobs) update(ctx context.Context, j job) (err error) {
	jobs, deployment := x.stored()
	if deployment == "" || x.groups.ReadOnly() != nil {
		return nil
	}
	j.Deployment = deployment
	i := slices.IndexFunc(jobs, func(old job) bool { return old.parameter() == j.parameter() })
	if i < 0 {
		i = slices.IndexFunc(jobs, j.continues)
	}
	switch {
	case i >= 0 && jobs[i].Deployment == deployment:
		old := jobs[i]
		// The names of backups begin with their times. A backup and its replacement both report for a moment.
		if j.Reader <= old.Reader && time.UnixMilli(j.Until).Sub(time.UnixMilli(old.Until)).Abs() < jobPrecision {
			return nil
		}
		j.Repeated = old.Repeated || j.Reader != old.Reader
	case i < 0 && len(jobs) >= jobsKept:
		dropped := slices.MinFunc(jobs, func(a, b job) int { return cmp.Compare(a.worth(deployment), b.worth(deployment)) })
		err = x.commit(ctx, dropped.parameter(), "")
	}
	if i >= 0 && jobs[i].parameter() != j.parameter() {
		err = x.commit(ctx, jobs[i].parameter(), "")
	}
	value, _ := json.Marshal(j) // it holds only strings and numbers
	defer task.Sleep(ctx, jobInterval)
	return errors.Join(err, x.commit(ctx, j.parameter(), string(value)))
}

// worth orders the jobs for removal. Without it, single backups to ever new directories would displace a regular job.
func (j *job) worth(deployment string) int64 {
	if j.Deployment == deployment && (j.Continuous || j.Repeated) {
		return 1<<62 + j.Until
	}
	return j.Until
}

// commit sets a parameter. It also returns once another node has changed it, because each gets the same reports.
func (x *Jobs) commit(ctx context.Context, name, value string) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	was := x.groups.Parameter(name)
	return x.groups.Commit(ctx, groups.System, entry.Append(nil, &entry.Parameter{Name: name, Value: value}), func() bool {
		now := x.groups.Parameter(name)
		return now == value || now != was
	})
}
