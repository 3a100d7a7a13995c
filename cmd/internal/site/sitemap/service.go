package sitemap

import (
	"context"
	"crypto/rand"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// The intervals at which a node asks the members.
const (
	busyInterval  = 250 * time.Millisecond // while sidecars wait for a standby
	usualInterval = time.Second
	idleInterval  = 10 * time.Second // without sidecars, once all members have answered
)

var reportMethod = peer.Method[peer.None, report]{Name: "site-map", Timeout: 2 * busyInterval}

// report is what one node knows by itself.
type report struct {
	Own      wire.ClientAddresses `json:"own"`
	Heard    wire.ClientAddresses `json:"heard"` // of other sites
	Standbys Positions            `json:"standbys"`
	Clients  *int                 `json:"clients,omitempty"` // nil unless the node wants more
}

// Positions has the last entries that standbys have stored, by the standby's name and the group.
type Positions map[string]map[uint64]uint64

// Options configure New.
type Options struct {
	Groups *groups.Set
	// Node returns this node's addresses.
	Node func() wire.ClientAddresses
	// Referrals returns the addresses that the members have recorded, or that a fence or the witness has named.
	Referrals func() wire.ClientAddresses
	// Standbys returns the positions that this node has recorded.
	Standbys func() Positions
}

// Service answers the questions of a node's exact sessions.
type Service struct {
	o          Options
	positions  atomic.Pointer[Positions] // nil while unknown
	clients    atomic.Pointer[int]       // see report
	used       atomic.Bool               // by a session since the last step
	idle       atomic.Bool
	deployment atomic.Value
	woken      task.Signal
	usedAt     time.Time // belongs to the task

	mu      sync.Mutex
	reports map[uint64]report // the last one of each member
	sites   []site            // the least recently heard first
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, woken: task.NewSignal(), reports: map[uint64]report{}}
	reportMethod.Serve(o.Groups.Peers(), func(peer.None) report {
		return report{Own: o.Node(), Heard: s.heard(), Standbys: o.Standbys(), Clients: s.clients.Load()}
	})
	return s
}

// Replicated returns an index up to which every standby has a group's log. That is 0 if it is unknown, and
// math.MaxUint64 if there is no standby.
func (s *Service) Replicated(group uint64) uint64 {
	s.noteUse()
	positions := s.positions.Load()
	if positions == nil {
		return 0
	}
	index := uint64(math.MaxUint64)
	for _, byGroup := range *positions {
		index = min(index, byGroup[group])
	}
	return index
}

// Deployment returns the id that this site shares with the others, or "" if it has none yet.
func (s *Service) Deployment() string {
	view := s.o.Groups.TryView // a greeting must not wait for a busy group
	if s.deployment.Load() == nil {
		view = s.o.Groups.View
	}
	view(groups.System, func(m *core.View) { s.deployment.Store(m.Deployment()) })
	id, _ := s.deployment.Load().(string)
	return id
}

// RenewDeployment gives a restored cluster an id of its own. Sidecars would otherwise take the restore for a
// promotion, and resend the messages that it has given up.
func RenewDeployment(ctx context.Context, set *groups.Set) error {
	cmd := &entry.Parameter{Name: core.ParameterDeployment, Value: rand.Text()}
	return set.Commit(ctx, groups.System, entry.Append(nil, cmd), func() bool { return set.Parameter(cmd.Name) == cmd.Value })
}

func (s *Service) noteUse() {
	if !s.used.Load() {
		s.used.Store(true)
	}
	if s.idle.Load() && s.idle.Swap(false) {
		s.woken.Wake()
	}
}

// Task returns the task that asks the members.
func (s *Service) Task() task.Task {
	return task.Task{Name: "addresses and positions for sidecars", Interval: idleInterval, Wake: s.woken, Step: s.step}
}

func (s *Service) step(ctx context.Context) error {
	members := s.o.Groups.Members()
	reports, failed := reportMethod.CallAll(ctx, s.o.Groups.Peers(), members, peer.None{})
	s.keepAddresses(members, reports)
	if s.used.Swap(false) {
		s.usedAt = time.Now()
	}
	if time.Since(s.usedAt) > idleInterval && len(failed) == 0 && len(members) > 0 {
		s.positions.Store(nil) // a standby may appear before the next step
		s.idle.Store(true)
		return nil
	}
	positions := mergePositions(reports, len(members))
	s.positions.Store(positions)
	if positions != nil && len(*positions) > 0 {
		return task.After(busyInterval)
	}
	return task.After(usualInterval)
}

// mergePositions returns each standby's newest positions, or nil if too few members have reported.
func mergePositions(reports map[uint64]report, members int) *Positions {
	if len(reports) <= members/2 {
		return nil
	}
	merged := Positions{}
	for _, r := range reports {
		for name, byGroup := range r.Standbys {
			if merged[name] == nil {
				merged[name] = map[uint64]uint64{}
			}
			for group, index := range byGroup {
				merged[name][group] = max(merged[name][group], index)
			}
		}
	}
	return &merged
}
