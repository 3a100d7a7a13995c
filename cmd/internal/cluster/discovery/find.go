package discovery

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	findInterval = 500 * time.Millisecond
	logInterval  = 10 * time.Second
	joinTimeout  = 20 * time.Second
)

// Place is a node's place in a cluster that it has joined. If ID is 0, the node founds the cluster.
type Place struct {
	Cluster string
	ID      uint64
	Groups  int
	// Unlisted is set if the founder must serve no clients until the registry lists it.
	Unlisted bool
}

// seeker is the state of Find.
type seeker struct {
	*Service
	through string
	offer   question        // the id that this process was offered last
	seen    map[string]bool // the content of seenFile
}

// Find returns the place of a node without data. It listens on the peer port until then, and passes
// the reason for each delay to waiting. If through is an address, the node joins only the cluster there.
// Find fails only if the port or the data directory cannot be used, or ctx ends.
func (s *Service) Find(ctx context.Context, through string, waiting func(reason string)) (Place, error) {
	if through == "" && s.plan.Size == 1 && !s.plan.isDynamic() {
		return Place{}, nil
	}
	s.setState(true, false)
	defer s.setState(false, false)
	port, err := transport.Start(s.transport)
	if err != nil {
		return Place{}, err
	}
	defer port.Close()
	k := seeker{Service: s, through: through, offer: question{Join: true}, seen: map[string]bool{}}
	if err := k.loadSeen(); err != nil {
		return Place{}, err
	}
	logged := time.Now().Add(settling - logInterval) // a short wait is normal
	for {
		place, reason := k.try(ctx)
		if reason == nil {
			return place, nil
		}
		if len(k.seen) > 0 {
			reason = fmt.Errorf("%w: %w", api.ErrFilling, reason)
		}
		waiting(reason.Error())
		if time.Since(logged) >= logInterval {
			logged = time.Now()
			s.log.Warn("the node is waiting for its cluster", "reason", reason)
		}
		if !task.Sleep(ctx, findInterval) {
			return Place{}, fmt.Errorf("stopped before this node found its cluster: %w", reason)
		}
	}
}

func (s *Service) setState(seeking, candidate bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seeking = seeking
	s.candidate = candidate
}

// try makes one attempt to join or found the cluster.
func (k *seeker) try(ctx context.Context) (Place, error) {
	v := k.survey(ctx) // also tells the other nodes this node's IP address
	if err := k.saveSeen(&v); err != nil {
		return Place{}, err
	}
	if k.through != "" {
		return k.join(ctx, k.through)
	}
	if member, found := v.best(); found {
		return k.join(ctx, member.address)
	}
	if v.mayFound(&k.plan) {
		k.setState(true, true)
		if v = k.survey(ctx); v.mayFound(&k.plan) && ctx.Err() == nil {
			k.log.Info("this node founds the cluster", "discovery", v.describe(&k.plan))
			return Place{Unlisted: !v.listed}, nil
		}
		k.setState(true, false)
	}
	return Place{}, fmt.Errorf("no cluster is reachable (%s)", v.describe(&k.plan))
}

// join asks the member at an address for an id, and then to be added with it.
func (k *seeker) join(ctx context.Context, address string) (Place, error) {
	for range 2 {
		a, err := k.ask(ctx, address, k.offer, joinTimeout)
		switch {
		case err != nil:
			return Place{}, fmt.Errorf("cannot join the cluster at %s: %w", address, err)
		case a.Added && k.offer.ID != 0 && a.Groups >= 1 && a.Groups <= placement.GroupsMax:
			k.log.Info("this node has joined the cluster", "through", address, "node", k.offer.ID)
			return Place{Cluster: k.offer.Cluster, ID: k.offer.ID, Groups: a.Groups}, nil
		case a.Offer == 0:
			return Place{}, fmt.Errorf("%s does not admit this node yet: %s", address, a.Refusal)
		}
		k.offer.ID = a.Offer
		k.offer.Cluster = a.Cluster
	}
	return Place{}, fmt.Errorf("another node is joining at %s", address)
}

// Located is the cluster of another node.
type Located struct {
	Address string // of that node
	Cluster string // "" if that node is this one
	Removed []uint64
}

// Locate asks a node for its cluster. A failure may be temporary.
func (s *Service) Locate(ctx context.Context, name string) (Located, error) {
	address := s.plan.AddressOf(name)
	if address == s.plan.Address && name != s.plan.Name && s.plan.Port != DefaultPort { // another node of this host
		address = net.JoinHostPort(Host(name), DefaultPort)
	}
	if address == s.plan.Address {
		return Located{Address: address}, nil
	}
	a, err := s.ask(ctx, address, question{}, askTimeout)
	switch {
	case err != nil:
		return Located{Address: address}, fmt.Errorf("cannot reach %s at %s: %w", name, address, err)
	case a.Cluster == "":
		return Located{Address: address}, fmt.Errorf("%s has no cluster yet", name)
	}
	return Located{Address: address, Cluster: a.Cluster, Removed: a.Removed}, nil
}
