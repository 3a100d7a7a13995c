package drill

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// The files of drills in a data directory.
const (
	scratchDir  = datadir.DrillDir
	reportFile  = "drill-report.json" // the newest report
	successFile = "drill-success"     // the end of the newest drill that passed, in Unix seconds
)

// Options connect a Service to its node.
type Options struct {
	Dir     *datadir.Dir
	Groups  *groups.Set
	Logger  *slog.Logger
	Version string
	// Child are the arguments that start this program as a drill's child process (rehearsal.Run); nil
	// if it cannot run as one.
	Child []string
	Link  func() api.Link
	// Spare returns the bytes that may be written before the disk alarm is raised.
	Spare func() int64
	// Memory returns an error if the memory has no room for a copy of the state.
	Memory func() error
	// Witness tests the witness store, using a key reserved for tests; nil if there is no witness.
	Witness func(ctx context.Context, name string) error
	Audit   func(audit.Event)
}

// Service runs a node's drills.
type Service struct {
	o        Options
	requests chan request // has capacity 1
	passed   atomic.Int64 // when the last successful drill ended, in Unix seconds
	copied   atomic.Int64

	mu     sync.Mutex
	status api.Drill
	report []byte
}

type request struct {
	id, by string
	caller audit.Caller
	keep   time.Duration
}

// New returns a Service with the results of earlier drills.
func New(o Options) *Service {
	s := &Service{o: o, requests: make(chan request, 1)}
	s.report, _ = o.Dir.ReadFile(reportFile) // the file may not exist
	text, _ := o.Dir.ReadFile(successFile)
	at, _ := strconv.ParseInt(string(text), 10, 64)
	s.passed.Store(at)
	return s
}

// Passed returns the end of the newest drill that passed, in Unix seconds, or 0.
func (s *Service) Passed() float64 { return float64(s.passed.Load()) }

// Drill returns the progress of the newest drill.
func (s *Service) Drill() api.Drill {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.status
	d.CopiedBytes = s.copied.Load()
	return d
}

// DrillReport returns the JSON of the newest finished drill, or nil.
func (s *Service) DrillReport() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

// BeginDrill starts a drill. Errors: api.Conflict.
func (s *Service) BeginDrill(ctx context.Context, by string, n api.NewDrill) (api.Drill, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.o.Groups.IsStandby():
		return api.Drill{}, api.Conflict{Err: errors.New("this cluster is not a standby: send the command to a node of the standby")}
	case s.o.Child == nil:
		return api.Drill{}, api.Conflict{Err: errors.New("a node that is embedded in another program cannot run a drill")}
	case s.status.Running:
		return api.Drill{}, api.Conflict{
			Err: errors.New("a drill is running on this node: wait for its end, then run `understudy standby drill --last`"),
		}
	}
	s.status = api.Drill{ID: uuid.NewString(), Running: true, Step: "start"}
	s.copied.Store(0)
	s.requests <- request{s.status.ID, by, audit.CallerOf(ctx), time.Duration(n.KeepSeconds * float64(time.Second))}
	return s.status, nil
}

// Run carries out drills until ctx ends.
func (s *Service) Run(ctx context.Context) {
	s.removeCopy() // a killed process may have left its copy behind
	for {
		select {
		case r := <-s.requests:
			for next := &r; next != nil; {
				next = s.serve(ctx, *next)
			}
		case <-ctx.Done():
			return
		}
	}
}

// serve runs a drill, and keeps the promoted copy of the standby running for the requested time. If
// another request arrives meanwhile, serve removes the copy and returns that request.
func (s *Service) serve(ctx context.Context, r request) *request {
	d := newRun(s, r)
	defer d.release()
	func() {
		defer s.finish(d, r.caller) // also after a panic
		d.run(ctx)
	}()
	if d.report.KeptAt == "" {
		return nil
	}
	select {
	case next := <-s.requests:
		return &next
	case <-time.After(r.keep):
	case <-ctx.Done():
	}
	return nil
}

func (s *Service) removeCopy() {
	if err := vfs.Root(s.o.Dir.FS()).RemoveAll(s.o.Dir.Path(scratchDir)); err != nil {
		s.o.Logger.Warn("cannot remove the copy of a drill; delete it to free the space", "error", err)
	}
}

// finish saves and publishes the report.
func (s *Service) finish(d *run, caller audit.Caller) {
	r := &d.report
	if r.KeptAt == "" {
		d.release()
	}
	r.Seconds = time.Since(time.UnixMilli(r.Started)).Round(time.Millisecond).Seconds()
	text, _ := json.MarshalIndent(r, "", "  ") // it cannot fail
	text = append(text, '\n')
	err := s.o.Dir.Replace(reportFile, text)
	level := slog.LevelError
	if r.Result == api.DrillPassed {
		s.passed.Store(time.Now().Unix())
		err = errors.Join(err, s.o.Dir.Replace(successFile, strconv.AppendInt(nil, s.passed.Load(), 10)))
		level = slog.LevelInfo
	}
	if err != nil {
		s.o.Logger.Warn("cannot save the report of a drill; it is kept until the node stops", "error", err)
	}
	summary := fmt.Sprintf("drill %s %s; SHA-256 of the report: %x", r.ID, r.Result, sha256.Sum256(text))
	s.o.Audit(caller.Did(audit.Event{Event: "drill", By: r.By, Text: summary}))
	s.o.Logger.Log(context.Background(), level, "a drill has finished", "result", r.Result, "id", r.ID)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report = text
	s.status.Running = false
	s.status.Step = ""
}
