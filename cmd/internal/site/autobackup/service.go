package autobackup

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// Options connect a Service to its node.
type Options struct {
	Groups       *groups.Set
	Host         platform.Host
	Logger       *slog.Logger
	Version      string
	Data         string // the node's data directory
	InstanceRole bool   // the setting s3-instance-role

	// DeclaredStore returns the access to a destination that the files of all nodes at all sites state, or the zero value.
	DeclaredStore func(to string) api.BackupStore

	// Contested reports whether another site may have the current data. Backups of this cluster would
	// then displace better ones.
	Contested func() bool

	// Erased returns the time of the last erasure, after which a new backup begins.
	Erased func() time.Time

	Audit    func(audit.Event)
	Encrypts func() bool       // reports whether this node encrypts its files
	BackedUp func(until int64) // records the recovery point of a backup, in Unix ms
}

// Service is one node's part in the cluster's backups.
type Service struct {
	o           Options
	log         atomic.Pointer[http.Handler] // serves this node's snapshots and log; nil until Connect
	view        atomic.Pointer[view]
	job         atomic.Pointer[job] // nil unless this node leads
	downloading atomic.Bool
	offered     offered
	workers     task.Workers[assignment]
}

// view is a copy of the replicated state, which health checks and metrics read without waiting.
type view struct {
	plan   plan
	record record
}

// assignment identifies the work of the leader, which starts anew when the assignment changes.
type assignment struct {
	revision string
	primary  bool
	erased   int64 // 0 for a continuous backup, which replaces itself without a gap
}

type statusRequest struct {
	Revision string `json:"revision"`
}

var statusMethod = peer.Method[statusRequest, api.BackupStatus]{Name: "backup-status"}

// New returns a Service, and registers its handlers for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, offered: offered{audited: map[string]time.Time{}}}
	s.view.Store(new(view))
	statusMethod.Serve(o.Groups.Peers(), s.jobStatus)
	probeMethod.Serve(o.Groups.Peers(), s.answerProbe)
	heartbeatMethod.Serve(o.Groups.Peers(), s.answerHeartbeat)
	return s
}

// Connect supplies the handler that serves this node's snapshots and log.
func (s *Service) Connect(log http.Handler) { s.log.Store(&log) }

// Task returns the task that runs the backups while this node leads the system group.
func (s *Service) Task() task.Task {
	return task.Task{Name: "automatic backups", Interval: time.Second, On: s.o.Groups.Changes(), Step: s.step, Close: s.workers.Wait}
}

func (s *Service) step(ctx context.Context) error {
	p := s.refresh().plan
	var assigned []assignment
	if p.Revision != "" && !p.Paused && s.o.Groups.Leads(groups.System) {
		a := assignment{revision: p.Revision, primary: s.o.Groups.ReadOnly() == nil && !s.o.Contested()}
		if !p.PointInTime {
			a.erased = s.o.Erased().UnixMilli()
		}
		assigned = append(assigned, a)
	}
	s.workers.Set(ctx, s.o.Logger, assigned, func(ctx context.Context, a assignment) {
		j := &job{s: s, plan: p, primary: a.primary, started: time.Now()}
		s.job.Store(j)
		defer s.job.CompareAndSwap(j, nil)
		j.run(ctx)
	})
	return task.AgainIf(p.Revision != "")
}

// refresh reads the replicated state.
func (s *Service) refresh() *view {
	v := &view{plan: load[plan](s.o.Groups, PlanParameter)}
	v.plan.Paused = v.plan.Paused || s.o.Groups.Held()
	if r := load[record](s.o.Groups, recordParameter); r.Revision == v.plan.Revision {
		v.record = r
	}
	s.view.Store(v)
	return v
}

func (s *Service) now() time.Time { return s.o.Groups.Now(groups.System).UTC() }

func (s *Service) audit(ctx context.Context, by, event, text string) {
	s.o.Audit(audit.CallerOf(ctx).Did(audit.Event{Event: event, By: by, Text: text}))
}

// Set checks a plan on every node, and replaces the cluster's plan with it.
func (s *Service) Set(ctx context.Context, by string, p api.BackupPlan) (accepted api.BackupAccepted, err error) {
	if err := s.o.Groups.ReadOnly(); err != nil {
		return accepted, err
	}
	if s.o.Groups.Held() {
		return accepted, api.Conflict{Err: errors.New(api.HeldReason)}
	}
	if err := validate(p); err != nil {
		return accepted, err
	}
	recipients, err := s.recipients(p.BackupEncryption)
	if err != nil {
		return accepted, err
	}
	p.EncryptTo = recipients.PublicKeys()
	if accepted.Warnings, err = s.probeEverywhere(ctx, p); err != nil {
		return accepted, err
	}
	stored := plan{BackupPlan: s.withoutDeclaredKeys(p), Revision: rand.Text(), Since: s.now()}
	if err := store(ctx, s.o.Groups, PlanParameter, encode(stored)); err != nil {
		return accepted, err
	}
	s.audit(ctx, by, "backup_set", strings.TrimSpace(p.To+" "+p.S3.Endpoint))
	return accepted, nil
}

// GoLive lets a restored cluster act outside itself, which also resumes its backups.
func (s *Service) GoLive(ctx context.Context, by string) error {
	if err := s.o.Groups.ReadOnly(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	_, err := s.o.Groups.CatchUp(ctx, groups.System)
	if p := load[plan](s.o.Groups, PlanParameter); err == nil && p.Paused {
		p.Paused = false
		err = store(ctx, s.o.Groups, PlanParameter, encode(p))
	}
	if err == nil {
		err = s.o.Groups.SetHeld(ctx, false)
	}
	if err != nil {
		return api.Unavailable{Err: err}
	}
	s.audit(ctx, by, "went_live", "")
	return nil
}

// recipients returns the keys to encrypt a backup to. It refuses to copy encrypted data to an
// unencrypted backup by oversight.
func (s *Service) recipients(e api.BackupEncryption) (none backup.Recipients, err error) {
	switch {
	case len(e.EncryptTo) > 0 && e.Unencrypted:
		return none, errors.New("--encrypt-to and --unencrypted contradict each other")
	case len(e.EncryptTo) == 0 && !e.Unencrypted && s.o.Encrypts():
		return none, errors.New("the cluster encrypts its files, but the backup would be unencrypted: " +
			"add --encrypt-to with a key from understudy backup generate-key, or --unencrypted")
	}
	return backup.ParsePublicKeys(e.EncryptTo)
}

// Delete turns automatic backups off. It removes no backup.
func (s *Service) Delete(ctx context.Context, by string) error {
	if err := s.o.Groups.ReadOnly(); err != nil {
		return err
	}
	if err := store(ctx, s.o.Groups, PlanParameter, ""); err != nil {
		return err
	}
	s.audit(ctx, by, "backup_deleted", "")
	return nil
}

// Status returns the state of the automatic backups, from the node that takes them.
func (s *Service) Status(ctx context.Context) (api.BackupStatus, error) {
	s.o.Groups.Synchronize(ctx, []uint64{groups.System})
	p := s.refresh().plan
	switch {
	case p.Revision == "":
		return api.BackupStatus{State: api.BackupOff}, nil
	case p.Paused:
		return api.BackupStatus{State: api.BackupPaused, Plan: p.withoutSecrets()}, nil
	}
	status, err := statusMethod.Call(ctx, s.o.Groups.Peers(), s.o.Groups.Status(groups.System).Leader, statusRequest{p.Revision})
	if err != nil {
		return status, api.Unavailable{Err: errors.New("the leader, which takes the backups, is unreachable: see understudy status")}
	}
	status.Plan = p.withoutSecrets()
	return status, nil
}

func (s *Service) jobStatus(q statusRequest) api.BackupStatus {
	if j := s.job.Load(); j != nil && j.plan.Revision == q.Revision {
		return j.status()
	}
	return api.BackupStatus{State: api.BackupStarting}
}

// Facts returns the input of this node's health checks. Only the leader's has any failures.
func (s *Service) Facts() api.BackupStatus {
	switch p := s.view.Load().plan; {
	case p.Revision == "":
		return api.BackupStatus{}
	case p.Paused && s.o.Groups.Leads(groups.System):
		return api.BackupStatus{State: api.BackupPaused}
	default:
		return s.jobStatus(statusRequest{p.Revision})
	}
}

// Verified returns when all automatic backups were last found intact, in Unix seconds. It returns 0
// if they never were, or if one is damaged.
func (s *Service) Verified() float64 {
	if r := s.view.Load().record; !r.Verified.IsZero() && len(r.Damaged) == 0 {
		return float64(r.Verified.Unix())
	}
	return 0
}
