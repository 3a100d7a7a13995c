package support

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	partTimeout = 10 * time.Second
	// transferTimeout is the time that another node gets to send its report.
	transferTimeout = 15 * time.Second
	fileBytesMax    = 4 << 20
	reportBytesMax  = 16 << 20
)

// OtherSite is the paired site.
type OtherSite interface {
	Pair() (api.Pair, bool)
	FetchReport(ctx context.Context, node api.PairNode, profileSeconds uint64) (api.SupportReport, error)
}

// Options connect a Service to its node.
type Options struct {
	Version   string
	CrashFile string // has the trace of the last crash
	Groups    *groups.Set
	OtherSite OtherSite
	Log       *logs.Log // may be nil
	Logger    *slog.Logger
	Audit     func(audit.Event)
	ClusterID func() string
	Settings  func() api.NodeSettings
	Secrets   func() []string
	// Status returns the latest assessment of the cluster's health, without waiting.
	Status func() api.Status
	// Get returns the body of a route of the admin port.
	Get func(ctx context.Context, path string) ([]byte, error)
}

// Service collects reports.
type Service struct {
	o       Options
	reading sync.Map // has the names of the parts that are being read
}

type request struct {
	ProfileSeconds uint64 `json:"profile_seconds"`
}

var reportMethod = peer.Method[request, api.SupportReport]{Name: "support-report", Timeout: time.Minute}

// New returns a Service, and registers its handler for the other nodes. ctx ends when the node
// stops.
func New(ctx context.Context, o Options) *Service {
	s := &Service{o: o}
	reportMethod.Serve(o.Groups.Peers(), func(q request) api.SupportReport { return s.Own(ctx, q.ProfileSeconds) })
	return s
}

// Index lists the nodes of this site and of the paired one.
func (s *Service) Index() api.SupportIndex {
	status := s.o.Status()
	index := api.SupportIndex{
		Cluster:    s.o.ClusterID(),
		Nodes:      slices.Compact(slices.Sorted(slices.Values(append(s.o.Groups.Members(), s.o.Groups.Self())))),
		Replicates: len(status.Replication) > 0 || status.Role == api.RoleFenced,
	}
	pair, _ := s.o.OtherSite.Pair()
	for _, n := range pair.Nodes {
		index.Keys = append(index.Keys, n.Key)
	}
	index.Paired = slices.DeleteFunc(slices.Clone(pair.Other.Nodes), func(n api.PairNode) bool { return n.Key == "" })
	return index
}

// Report implements admin.Support.
func (s *Service) Report(ctx context.Context, node uint64, paired bool, profileSeconds uint64, by string) (r api.SupportReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(profileSeconds)*time.Second+partTimeout+transferTimeout)
	defer cancel()
	index := s.Index()
	subject := api.NodeName(node)
	switch at := slices.IndexFunc(index.Paired, func(n api.PairNode) bool { return n.ID == node }); {
	case paired && at >= 0:
		subject += " of the paired site"
		r, err = s.o.OtherSite.FetchReport(ctx, index.Paired[at], profileSeconds)
	case !paired && slices.Contains(index.Nodes, node):
		r, err = reportMethod.Call(ctx, s.o.Groups.Peers(), node, request{profileSeconds})
	default:
		return r, api.NotFound{Err: fmt.Errorf("node %d is not a member", node)}
	}
	if err != nil {
		return r, api.Unavailable{Err: err}
	}
	s.o.Audit(audit.CallerOf(ctx).Did(audit.Event{Event: "support_report", By: by, Text: subject}))
	return r, nil
}

// Own returns this node's report.
func (s *Service) Own(ctx context.Context, profileSeconds uint64) api.SupportReport {
	profile := time.Duration(min(profileSeconds, api.ProfileSecondsMax)) * time.Second
	ctx, cancel := context.WithTimeout(ctx, profile+partTimeout)
	defer cancel()
	scrubber := safetext.NewScrubber(s.o.Secrets())
	files := s.collect(ctx, s.parts(scrubber, profile))
	for i := range files {
		files[i].Missing = scrubber.Sentence(files[i].Missing)
	}
	return api.SupportReport{Version: s.o.Version, Role: s.o.Status().Role, Files: files}
}

// collect reads the parts concurrently. If they are too large together, the last ones are left out.
func (s *Service) collect(ctx context.Context, parts []part) []api.SupportFile {
	files := make([]api.SupportFile, len(parts))
	task.Each(s.o.Logger, panics.Request, parts, func(i int, p part) {
		files[i] = api.SupportFile{Name: p.name, Description: p.description}
		if data, err := s.read(ctx, p); err != nil {
			files[i].Missing = err.Error()
		} else {
			files[i].Data = data
		}
	})
	room := reportBytesMax
	for i := range files {
		f := &files[i]
		if limit := min(room, fileBytesMax); len(f.Data) > limit {
			f.Missing = fmt.Sprintf("its %d bytes exceed the limit of %d", len(f.Data), limit)
			f.Data = nil
		}
		room -= len(f.Data)
	}
	return files
}

// read returns a part's data. It returns when ctx ends, even if the part waits for a lock or a
// disk.
func (s *Service) read(ctx context.Context, p part) ([]byte, error) {
	if _, busy := s.reading.LoadOrStore(p.name, true); busy {
		return nil, errors.New("the node is still reading it for an earlier bundle")
	}
	var data []byte
	done := make(chan error, 1)
	go func() {
		defer panics.Recover(s.o.Logger, panics.Request, nil)
		done <- panics.Try(s.o.Logger, panics.Request, func() (err error) {
			defer s.reading.Delete(p.name)
			data, err = p.read(ctx)
			return err
		})
	}()
	select {
	case err := <-done:
		return data, err
	case <-ctx.Done():
		return nil, errors.New("the node did not produce it in time; goroutines.txt may show why")
	}
}
