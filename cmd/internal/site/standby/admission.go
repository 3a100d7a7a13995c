package standby

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// ParkedMax limits the clients that wait at one node for a promotion. It is below
// amqp.Options.HandshakesMax, so that further clients still receive the refusal.
const ParkedMax = 512

// parkInterval is how often a client that waits for the standby's promotion checks whether this
// node serves.
const parkInterval = 25 * time.Millisecond

// askTimeout is how long a primary's node that has started waits to hear from its standbys. A promoted one sends its
// fence every second, and an attempt to connect can take two.
const askTimeout = 5 * time.Second

// ErrUnregistered is why a node without a leader of the system group admits no client.
var ErrUnregistered = errors.New("no quorum: this node cannot reach a leader of the cluster")

// Parked returns the number of clients that wait for a promotion.
func (s *Site) Parked() int { return int(s.parked.Load()) }

// Admit returns an error if a client may not connect: the system group is fenced, the cluster is a
// standby that does not let clients wait for a promotion, or this node does not receive changes of
// permissions.
func (s *Site) Admit(ctx context.Context) error {
	closing := s.o.Drain.Refusal("")
	switch fence := s.groups.Link(groups.System).Fence; {
	case fence.Fenced:
		return &session.Error{Code: core.CodeConnectionForced, Text: fence.Reason()}
	case closing != nil && fence.Drain != 0:
		return closing
	}
	if err := s.park(ctx); err != nil {
		return err
	}
	if err := s.failover.Refusal(); err != nil {
		return &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	if !s.groups.Registered(groups.System) {
		return &session.Error{Code: core.CodeConnectionForced, Text: ErrUnregistered.Error()}
	}
	return nil
}

// RefusesAll reports whether this node is part of a standby or a fenced cluster, or has no quorum. It does
// not block.
func (s *Site) RefusesAll() bool {
	return s.groups.IsStandby() || s.Superseded() || (!s.groups.Registered(groups.System) && !s.JustPromoted())
}

// TurnsAway reports whether clients should go to another site at once.
func (s *Site) TurnsAway() bool {
	if s.groups.IsStandby() {
		return s.cfg.StandbyClients != config.ClientsPark
	}
	return s.Superseded() || s.failover.Refusal() != nil
}

// Referrals returns the client addresses to which this node refers the clients that it cannot
// serve. A standby knows those of its primary only from the witness.
func (s *Site) Referrals() []string {
	fence := s.groups.Link(groups.System).Fence
	if hosts := cmp.Or(fence.Hosts, s.failover.PrimaryHosts()); hosts != "" {
		return strings.Split(hosts, ",")
	}
	if fence.Fenced || s.groups.IsStandby() {
		return nil
	}
	own := s.o.Node.ClientAddress()
	return append(slices.DeleteFunc(s.o.Node.Hosts(), func(host string) bool { return host == own }), s.failover.StandbyHosts()...)
}

// park refuses a client of a standby, or makes it wait until this node serves as a primary.
func (s *Site) park(ctx context.Context) error {
	refusal := &session.Error{Code: core.CodeConnectionForced, Text: api.StandbyReason}
	if s.groups.IsStandby() {
		if s.cfg.StandbyClients != config.ClientsPark {
			return refusal
		}
		defer s.parked.Add(-1)
		if s.parked.Add(1) > ParkedMax {
			return refusal
		}
	}
	for s.groups.IsStandby() || s.JustPromoted() {
		select {
		case <-s.groups.System().Raft().Changed():
		case <-time.After(parkInterval):
		case <-ctx.Done():
			return refusal
		}
		if s.o.Node.Stopping() {
			return refusal
		}
	}
	return nil
}

// JustPromoted reports whether the cluster was promoted and this node has not served since. Clients
// wait in that state. Later, a node that loses a group's leader makes no client wait.
func (s *Site) JustPromoted() bool {
	return !s.o.Node.Served() && s.groups.Link(groups.System).Role == core.RolePromoted
}

// askTask closes s.asked once every standby has reported a position in this cluster's log, the cluster is fenced, or
// askTimeout has passed with a quorum. Without that wait, a primary that was replaced while it was down would confirm
// and deliver messages until the fence arrives. With automatic failover, the witness answers instead.
func (s *Site) askTask() task.Task {
	var began time.Time
	unheard := func(x roster.Site) bool {
		missing := func(id uint64) bool { return s.gate.Position(ReaderName(x.Cluster), id) == 0 }
		return x.Source == s.o.Node.ClusterID() && slices.ContainsFunc(s.groups.All(), missing)
	}
	return task.Task{Name: "first word of the standbys", Interval: parkInterval, On: s.groups.Changes(), Step: func(context.Context) error {
		if !s.groups.Registered(groups.System) { // the list of sites may be outdated, and no fence can be stored
			return nil
		}
		began = cmp.Or(began, time.Now())
		settled := s.Superseded() || s.groups.Link(groups.System).Guard.Holds() || time.Since(began) > askTimeout
		if !settled && slices.ContainsFunc(s.roster.Await().Sites, unheard) {
			return task.Again
		}
		close(s.asked)
		return task.ErrDone
	}}
}

// awaitAsked delays a client until askTask has ended, and then decides on its admission again.
func (s *Site) awaitAsked(ctx context.Context) error {
	select {
	case <-s.asked:
		return nil
	default:
	}
	select {
	case <-s.asked:
		return s.Admit(ctx)
	case <-ctx.Done():
		return errors.New("this node has just started, and waits to hear from the standby: try again")
	}
}
