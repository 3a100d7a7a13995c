package fragments

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// electionGrace is how long read-only commands wait for a fragment that has lost its leader.
	electionGrace = 3 * time.Second
	// queryTimeout limits a read of all fragments, which then omits those that have not responded.
	queryTimeout = 5 * time.Second
	retryPause   = 20 * time.Millisecond
)

// Options configure a Service.
type Options struct {
	Groups *groups.Set
	Logger *slog.Logger
	// Vhosts lists the fragmented vhosts.
	Vhosts func() []core.RegisteredVhost
	// Request submits a user's topology commands for a fragmented vhost, and returns the replies. See
	// session.Broker.RequestTopology.
	Request func(ctx context.Context, v session.Fragmented, user string, commands []entry.Addressed) ([]session.Event, error)
	// AwaitStandby returns once the standby has a group's present state, if the vhost's policy asks
	// for that.
	AwaitStandby func(ctx context.Context, group uint64, vhost string) error
	// Refusal returns why a group admits no client although it has a leader, or nil.
	Refusal func(group uint64) error
}

// Service does one node's work for all fragmented vhosts.
type Service struct {
	o         Options
	set       *groups.Set
	repairing chan struct{} // has an element while a repair runs

	mu         sync.Mutex
	leaderless map[uint64]time.Time // when each group was first seen without a leader
	loads      map[string]*load     // by vhost id
}

var _ session.Fragments = (*Service)(nil)

// New returns a Service.
func New(o Options) *Service {
	return &Service{o: o, set: o.Groups, repairing: make(chan struct{}, 1), leaderless: map[uint64]time.Time{}, loads: map[string]*load{}}
}

// Of returns the name, id and fragments of a registered vhost, in the form that package session
// uses.
func Of(v core.RegisteredVhost) session.Fragmented {
	return session.Fragmented{Name: v.Name, ID: v.ID, Fragments: v.Fragments}
}

// downFor returns how long a group has had no leader, or 0 if it has one.
func (s *Service) downFor(group uint64) time.Duration {
	led := s.set.Status(group).Leader != 0
	s.mu.Lock()
	defer s.mu.Unlock()
	if led {
		delete(s.leaderless, group)
		return 0
	}
	if _, known := s.leaderless[group]; !known {
		s.leaderless[group] = time.Now()
	}
	return max(time.Since(s.leaderless[group]), 1)
}

// available returns the groups of a vhost that have a leader, or have lost it less than grace ago.
func (s *Service) available(v session.Fragmented, grace time.Duration) []uint64 {
	return slices.DeleteFunc(v.Fragments.Groups(), func(group uint64) bool { return s.downFor(group) > grace })
}

// Ask returns the answers of a vhost's available fragments, by group.
func Ask[A, R any](ctx context.Context, s *Service, v session.Fragmented, q *groups.Query[A, R], args A) map[uint64]R {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers, _ := q.AskEach(ctx, s.set, s.available(v, electionGrace), args)
	return answers
}

// Queue implements session.Fragments.
func (s *Service) Queue(ctx context.Context, v session.Fragmented, name string) (sum core.QueueInfo, found bool) {
	s.set.Synchronize(ctx, s.available(v, 0))
	for _, x := range Ask(ctx, s, v, groups.Queue, groups.Object{Vhost: v.Name, Name: name}) {
		if x.OK && found {
			sum.Add(&x.Value)
		} else if x.OK {
			sum, found = x.Value, true
		}
	}
	return sum, found
}

// Change implements session.Fragments.
func (s *Service) Change(
	ctx context.Context, v session.Fragmented, user string, commands ...entry.Addressed,
) (last session.Event, err error) {
	var refusal error
	err = s.through(ctx, v, func() (version uint64, err error) {
		answers, err := s.o.Request(ctx, v, user, commands)
		if err != nil {
			return 0, fmt.Errorf("%w; %s", s.unavailable(v, v.Fragments.Groups()[0], err), inDoubt)
		}
		accepted := false
		for _, last = range answers {
			if version = max(version, last.Tag); last.Code == core.CodeOK {
				accepted = true
			} else if refusal == nil {
				refusal = &session.Error{Code: last.Code, Text: last.Text}
			}
		}
		if !accepted {
			return 0, refusal
		}
		return version, nil
	})
	if err == nil {
		err = refusal
	}
	return last, err
}

// Through calls change, which alters a policy or limit in the first fragment, and then copies the
// result to the other fragments. change must not return before this node has seen its effect.
func (s *Service) Through(ctx context.Context, v session.Fragmented, change func() error) error {
	return s.through(ctx, v, func() (uint64, error) { return 0, change() })
}

const inDoubt = "the change may still be completed, so check before retrying"

// through brings all fragments to one topology before a change, so that versions form one chain.
func (s *Service) through(ctx context.Context, v session.Fragmented, change func() (version uint64, err error)) error {
	if _, err := s.converge(ctx, v, 0, true); err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	version, err := change()
	if err != nil {
		return err
	}
	if _, err := s.converge(ctx, v, version, true); err != nil {
		return fmt.Errorf("%w; %s", err, inDoubt)
	}
	for _, group := range v.Fragments.Groups() {
		if err := s.o.AwaitStandby(ctx, group, v.Name); err != nil {
			return fmt.Errorf("vhost '%s' waits for its standby (see understudy standby status); %s", v.Name, inDoubt)
		}
	}
	return nil
}

// CatchUp implements session.Fragments.
func (s *Service) CatchUp(ctx context.Context, v session.Fragmented, version uint64) (uint64, error) {
	return s.converge(ctx, v, version, false)
}

func (s *Service) unavailable(v session.Fragmented, group uint64, cause error) error {
	return fmt.Errorf("fragment %d of vhost '%s' is unavailable in Raft group %d: %w", v.Fragments.Index(group), v.Name, group, cause)
}

// Readable returns the vhost id and group from which to read a vhost's topology. Of a fragmented
// vhost it returns a fragment that is available, and if possible one with a replica on this node.
func Readable(set *groups.Set, home session.Home) session.Home {
	for _, group := range slices.Backward(home.Fragments.Groups()) {
		if set.Status(group).Leader == 0 {
			continue
		}
		_, local := set.Local(group)
		if _, chosenLocal := set.Local(home.Group); local || !chosenLocal || set.Status(home.Group).Leader == 0 {
			home.Group = group
		}
	}
	return home
}
