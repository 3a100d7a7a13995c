package pull

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Options configure a Service.
type Options struct {
	Groups *groups.Set
	Logger *slog.Logger
	// AwaitStandby waits until a synchronous standby has a group's present state. See gate.Gate.Await.
	AwaitStandby func(ctx context.Context, group uint64, vhost string) error
	// Pulled counts messages that have arrived, and Failed a pull that was interrupted.
	Pulled func(messages, bytes int)
	Failed func()
}

// Service does one node's work of moving messages between the fragments of vhosts.
type Service struct {
	o      Options
	groups *groups.Set
}

// New returns a Service, and makes the node's replicas answer its queries.
func New(o Options) *Service {
	s := &Service{o: o, groups: o.Groups}
	safeReceiptQuery.Serve(o.Groups, s.serveReceipt)
	batchQuery.Serve(o.Groups, s.serveBatch)
	return s
}

// A node with a replica of a fragment checks every leadInterval which fragments it leads. Any other
// node checks only after a change, at most once in each scanInterval.
const (
	leadInterval = 200 * time.Millisecond
	scanInterval = time.Second
)

// Task returns the task that pulls for the fragments whose groups this node leads.
func (s *Service) Task() task.Task {
	var work sync.WaitGroup
	running := map[core.Fragment]*vhost{}
	step := func(ctx context.Context) error {
		led, held := s.ledFragments()
		for f, v := range running {
			if !slices.Equal(v.led, led[f]) {
				v.stop()
				delete(running, f)
			}
		}
		for f, ids := range led {
			if running[f] == nil {
				running[f] = s.start(ctx, &work, f, ids)
			}
		}
		if held { // the reachability of leaders is not replicated state
			return task.After(leadInterval)
		}
		return nil
	}
	return task.Task{Name: "pulls", Interval: scanInterval, On: s.groups.Changes(), Step: step, Close: work.Wait}
}

// ledFragments returns, for each fragmented vhost, the groups that this node leads. It also reports
// whether the node has a replica of any fragment.
func (s *Service) ledFragments() (led map[core.Fragment][]uint64, held bool) {
	led = map[core.Fragment][]uint64{}
	for _, id := range s.groups.Data() {
		var list []core.Fragment
		s.groups.TryView(id, func(m *core.View) { list = m.Fragments() })
		if held = held || len(list) > 0; len(list) == 0 || !s.groups.Leads(id) || !s.available(id) {
			continue
		}
		for _, f := range list {
			led[f] = append(led[f], id)
		}
	}
	return led, held
}

// available reports whether a group can be expected to apply a command now.
func (s *Service) available(group uint64) bool {
	leader := s.groups.Status(group).Leader
	if leader == 0 || !s.groups.Node().Reachable(leader) {
		return false
	}
	link := s.groups.Link(group)
	return link.Role != core.RoleStandby && !link.Fence.Holds()
}

// vhost has the state of this node's pulls for one vhost.
type vhost struct {
	*Service
	core.Fragment
	led          []uint64
	origins      []*origin
	destinations []*destination
	work         *sync.WaitGroup
	stop         context.CancelFunc
}

// start begins to pull for the fragments in the groups led. The goroutines are added to work.
func (s *Service) start(ctx context.Context, work *sync.WaitGroup, f core.Fragment, led []uint64) *vhost {
	v := &vhost{Service: s, Fragment: f, led: led, work: work}
	ctx, v.stop = context.WithCancel(ctx)
	var tasks []func(context.Context)
	for _, id := range f.Fragments.Groups() {
		if len(led) > 1 || led[0] != id {
			o := &origin{vhost: v, group: id, woken: task.NewSignal()}
			v.origins = append(v.origins, o)
			tasks = append(tasks, o.watch)
		}
	}
	for _, id := range led {
		d := &destination{vhost: v, group: id, woken: task.NewSignal()}
		v.destinations = append(v.destinations, d)
		tasks = append(tasks, d.serve)
	}
	for _, run := range tasks {
		work.Go(func() { task.Restart(ctx, s.o.Logger, panics.Task, run) })
	}
	return v
}
