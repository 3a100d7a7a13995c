package budget

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	interval = 100 * time.Millisecond
	// restInterval is the time between two questions to other nodes while no client of this node publishes.
	restInterval = 2 * time.Second
	// bytesMin is the size below which a vhost without limits counts as empty.
	bytesMin = 64 << 10
	// partsMax limits the parts into which the nodes divide a credit. With more than the grants of a second, one publisher
	// could not reach its rate.
	partsMax = 8
)

// Options configure New.
type Options struct {
	Groups *groups.Set
	Flow   *session.Flow
	// Room returns what this node has left before its alarms. A negative value means that the resource has no alarm.
	Room func() (disk, memory, memoryLimit int64)
	// Standbys returns the disk space that standbys have reported to this node, by their readers' names.
	Standbys func() map[string]int64
	// Home returns the groups of a vhost, and false if it is not served.
	Home func(vhost string) (session.Home, bool)
}

// Service grants the credit of one node.
type Service struct {
	o Options

	mu        sync.Mutex       // guards the rest
	measured  map[uint64]usage // by group
	uses      map[string]*use  // by vhost
	shared    bool             // several vhosts are in use
	buckets   map[string]*bucket
	fullAt    map[string]int64 // what each vhost without headroom stored when it became so
	published map[string]int64 // see report
	busy      bool             // this node's clients have published since the last grant, or wait
	reports   map[uint64]report
	asked     time.Time // for the reports
	problems  []api.Problem
}

// usage is a group's measurement. Nodes exchange it.
type usage struct {
	Vhosts []part // those with limits, or with bytesMin
	InUse  int    // the vhosts that have a queue, a connection or a message
	Queues int    // the most that one vhost has, among those that are not in Vhosts
}

// part is what one group stores for a vhost.
type part struct {
	Name, ID      string
	Bytes, Memory int64
	Queues        int
	Limits        Limits
}

func measure(m *core.View) (u usage) {
	m.EachVhost(func(v core.VhostInfo) {
		if v.Fragment == 0 && (v.StoredBytes > 0 || v.Queues > 0 || v.Sessions > 0) {
			u.InUse++
		}
		if limits := LimitsOf(m, v.Name); max(v.StoredBytes, v.MemoryBytes) >= bytesMin || limits != nil {
			u.Vhosts = append(u.Vhosts, part{v.Name, v.ID, int64(v.StoredBytes), int64(v.MemoryBytes), v.Queues, limits})
		} else {
			u.Queues = max(u.Queues, v.Queues)
		}
	})
	return u
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, measured: map[uint64]usage{}, buckets: map[string]*bucket{}, published: map[string]int64{}}
	reportMethod.Serve(o.Groups.Peers(), s.report)
	return s
}

// Tasks returns the tasks of the Service. Only one waits for other nodes, so a silent node delays no grant.
func (s *Service) Tasks() []task.Task {
	changes := s.o.Groups.Changes()
	return []task.Task{
		{Name: "budgets of vhosts", Interval: interval, On: changes, Step: s.grant},
		{Name: "other nodes' budgets", Interval: interval, On: changes, Step: s.askOthers},
		{Name: "problems of budgets", Interval: restInterval, On: changes, Step: s.findProblems},
	}
}

// grant measures the local groups, and renews the credits.
func (s *Service) grant(context.Context) error {
	spent := s.o.Flow.Spent() // first, because a publish that the measurement misses must count against the new credit
	local := map[uint64]usage{}
	for _, id := range s.o.Groups.Data() {
		s.o.Groups.TryView(id, func(m *core.View) { local[id] = measure(m) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.measured, local)
	usual := s.addUp()
	parts := min(max(len(s.o.Groups.Members()), 1), partsMax)
	credits := make(map[string]session.Credit, len(s.uses))
	fullAt := map[string]int64{}
	for vhost, u := range s.uses {
		credit := u.credit(parts)
		if credit.BytesReason != "" && credit.Bytes <= 0 {
			// Workers may go on while the vhost hardly grows. After a limit was lowered, or the disk has filled, they could
			// otherwise never empty it.
			fullAt[vhost] = cmp.Or(s.fullAt[vhost], u.bytes)
			credit.Bytes = max(credit.Bytes, min(fullAt[vhost]-u.bytes, 0))
		}
		credit.Bytes -= spent[vhost].Bytes // they may still be on their way to the log
		s.pace(&credit, vhost, spent[vhost].Messages, parts)
		credits[vhost] = credit
	}
	s.fullAt = fullAt
	s.busy = s.o.Flow.Grant(credits, usual.credit(parts), spent) || len(spent) > 0
	return s.nextStep(len(local) < len(s.o.Groups.Data()))
}

// nextStep returns when a task is due without a local change. The caller holds s.mu.
func (s *Service) nextStep(hasRemoteGroups bool) error {
	if hasRemoteGroups && !s.busy {
		return task.After(restInterval)
	}
	return task.AgainIf(s.busy)
}

// addUp makes the uses from the measurements, and returns the worst case of an empty vhost. The caller holds s.mu.
func (s *Service) addUp() (usual use) {
	inUse := 0
	for _, u := range s.measured {
		inUse += u.InUse
	}
	s.shared = inUse > 1
	var rooms []Room
	var own report
	if s.shared {
		own = s.ownReport()
	}
	s.uses = map[string]*use{}
	for group, measured := range s.measured {
		room := s.roomOf(group, own)
		rooms = append(rooms, room)
		usual.queues = max(usual.queues, measured.Queues)
		for _, v := range measured.Vhosts {
			if home, _ := s.o.Home(v.Name); home.ID != v.ID || !isIn(home, group) { // a deleted vhost, or the copy of a move
				continue
			}
			if s.uses[v.Name] == nil {
				s.uses[v.Name] = &use{limits: Limits{}, room: ample}
			}
			s.uses[v.Name].add(&v, room)
		}
	}
	usual.room = ofSmallVhosts(rooms)
	maps.DeleteFunc(s.buckets, func(vhost string, _ *bucket) bool { return s.uses[vhost] == nil })
	maps.DeleteFunc(s.published, func(vhost string, _ int64) bool { return s.uses[vhost] == nil })
	return usual
}

func isIn(home session.Home, group uint64) bool {
	return home.Group == group || slices.Contains(home.Fragments.Groups(), group)
}

// pace adds a vhost's rate to its credit. The caller holds s.mu.
func (s *Service) pace(credit *session.Credit, vhost string, published int64, parts int) {
	rate, limited := s.uses[vhost].limits.of(api.LimitPublishRate)
	if !limited {
		delete(s.buckets, vhost)
		return
	}
	if s.buckets[vhost] == nil {
		s.buckets[vhost] = new(bucket)
	}
	b := s.buckets[vhost]
	b.refill(time.Now(), rate, published)
	s.published[vhost] += published
	credit.Messages = partOf(int64(b.messages), parts)
	credit.MessagesReason = atRate
}
