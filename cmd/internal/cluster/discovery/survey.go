package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/founding"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	askTimeout = 3 * time.Second
	// settling is how long a node waits for others to appear before it founds a cluster without them.
	settling = 5 * time.Second
	// unanimityWait is how long a founder waits for all nodes before a majority is enough.
	unanimityWait = founding.Timeout
)

// contact is a node that a registry lists, and the result of asking it.
type contact struct {
	address  string
	possible bool // the node may not exist
	answer   answer
	err      error
}

// survey is the state of all other nodes that a node can find.
type survey struct {
	answered []contact
	silent   []contact
	listed   bool  // the registry lists this node
	err      error // the registry could not be read
	hidden   bool  // a node that had a cluster does not answer
	waited   time.Duration
}

// contacts returns the nodes that the plan or its registry lists, which may include this node.
func (s *Service) contacts(ctx context.Context) (list []contact, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, name := range s.plan.Nodes {
		list = append(list, contact{address: s.plan.AddressOf(name)})
	}
	for _, name := range s.plan.Possible {
		list = append(list, contact{address: s.plan.AddressOf(name), possible: true})
	}
	switch {
	case s.consul != nil:
		registered, err := s.consul.contacts(ctx)
		return append(list, registered...), err
	case s.plan.DNS != "":
		ips, err := s.host.LookupNetIP(ctx, "ip", s.plan.DNS)
		for _, ip := range ips {
			list = append(list, contact{address: net.JoinHostPort(ip.Unmap().String(), s.plan.Port)})
		}
		if !isUnknownName(err) {
			return list, err
		}
	}
	return list, nil
}

// isUnknownName reports whether DNS has answered that a name does not exist. A failed lookup says nothing.
func isUnknownName(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// survey reads the registries, and then asks every node.
func (s *Service) survey(ctx context.Context) (v survey) {
	list, err := s.contacts(ctx)
	v.err = err
	v.listed = !s.plan.isDynamic()
	s.mu.Lock()
	for _, address := range slices.Sorted(maps.Keys(s.callers)) {
		if !slices.ContainsFunc(list, func(c contact) bool { return c.address == address }) {
			list = append(list, contact{address: address})
		}
	}
	s.mu.Unlock()
	task.Each(s.log, panics.Peer, list, func(i int, c contact) {
		if c.address == s.plan.Address { // the node's own name may not resolve yet
			list[i].answer.Token = s.token
			return
		}
		list[i].answer, list[i].err = s.ask(ctx, c.address, question{}, askTimeout)
	})
	v.waited = time.Since(s.began)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range list {
		s.record(&v, c)
	}
	return v
}

// record adds a contact to a survey. The caller holds s.mu.
func (s *Service) record(v *survey, c contact) {
	isSame := func(other contact) bool { return other.answer.Token == c.answer.Token }
	absent := c.possible && (isUnknownName(c.err) || v.waited >= unanimityWait)
	switch {
	case c.err != nil && s.clustered[c.address]:
		v.hidden = true
		v.silent = append(v.silent, c)
	case c.err != nil && !absent:
		v.silent = append(v.silent, c)
	case c.err != nil:
	case c.answer.Token == s.token:
		v.listed = true
	default:
		s.clustered[c.address] = c.answer.Member
		if !slices.ContainsFunc(v.answered, isSame) { // a node may have several addresses
			v.answered = append(v.answered, c)
		}
	}
}

// best returns the member with the best claim, if any node has a cluster.
func (v *survey) best() (contact, bool) {
	members := slices.DeleteFunc(slices.Clone(v.answered), func(c contact) bool { return !c.answer.Member })
	if len(members) == 0 {
		return contact{}, false
	}
	return slices.MinFunc(members, func(a, b contact) int {
		return cmp.Or(cmp.Compare(b.answer.Claim, a.answer.Claim), cmp.Compare(a.answer.Address, b.answer.Address))
	}), true
}

// knowsOfCluster reports whether another node has a cluster, or had one when it last answered.
func (v *survey) knowsOfCluster() bool {
	_, found := v.best()
	return found || v.hidden
}

// isWhole reports whether the registry lists this node, and all nodes that it lists have answered.
func (v *survey) isWhole() bool { return v.err == nil && v.listed && len(v.silent) == 0 }

// lowestAnswering returns the lowest address of this node and those that have answered.
func (v *survey) lowestAnswering(p *Plan) string {
	lowest := p.Address
	for _, c := range v.answered {
		lowest = min(lowest, c.answer.Address)
	}
	return lowest
}

// first returns the address of the node without which no cluster forms.
func (v *survey) first(p *Plan) string {
	if p.Founder != "" {
		return p.AddressOf(p.Founder)
	}
	lowest := v.lowestAnswering(p)
	for _, c := range v.silent {
		lowest = min(lowest, c.address)
	}
	return lowest
}

// evidence returns the survey's signs of an existing cluster, for a node that needs every answer.
func (v *survey) evidence(p *Plan) founding.Evidence {
	return founding.Evidence{
		Exists:     v.knowsOfCluster(),
		Unanswered: !v.isWhole() || len(v.answered)+1 < p.findable(),
		Waited:     v.waited,
		Timeout:    founding.Forever,
	}
}

func (v *survey) hasCandidate() bool {
	return slices.ContainsFunc(v.answered, func(c contact) bool { return c.answer.Candidate })
}

// mayFound reports whether this node may found a cluster, or become a candidate for that. The short
// timeouts are for provisional founders, which serve no clients before mayGrow or mayServeAlone agrees.
func (v *survey) mayFound(p *Plan) bool {
	e := v.evidence(p)
	switch {
	case v.hasCandidate(), p.Founder != "" && p.Founder != p.Name, p.Founder == "" && v.lowestAnswering(p) != p.Address:
		return false
	case p.Size == 0 && p.DNS != "" && v.err == nil && len(v.answered)+len(v.silent) == 0: // DNS may list only healthy nodes
		e.Listen = settling
		e.Timeout = settling
	case p.Size == 0:
		e.Listen = settling
	case v.first(p) == p.Address:
		e.Timeout = settling
	default:
		e.Timeout = 2 * settling
	}
	return e.Check() == nil
}

// mayServeAlone reports whether a founder that the registry did not list at first is the only one.
func (v *survey) mayServeAlone(p *Plan) bool {
	return p.Size == 0 && !v.hasCandidate() && v.evidence(p).Check() == nil
}

// mayGrow returns nil if a provisional founder may admit the node at an address.
func (v *survey) mayGrow(p *Plan, joiner string) error {
	enough := len(v.answered)+1 > p.findable()/2
	if p.isDynamic() {
		enough = v.isWhole()
	}
	e := v.evidence(p)
	if enough {
		e.Timeout = unanimityWait
	}
	switch first, err := v.first(p), e.Check(); {
	case errors.Is(err, founding.ErrExists):
		return errors.New("another node has a cluster too")
	case err != nil:
		return errors.New("it waits for the other nodes: " + v.describe(p))
	case first != p.Address && first != joiner:
		return fmt.Errorf("it waits for the first node, %s", p.NameOf(first))
	}
	return nil
}

// describe says which nodes were found, and why the others were not.
func (v *survey) describe(p *Plan) string {
	text := fmt.Sprintf("nodes found: %d", len(v.answered)+1)
	if p.Size > 0 {
		text += fmt.Sprintf(" of %d", p.Size)
	}
	parts := []string{text}
	if v.err != nil {
		parts = append(parts, v.err.Error())
	} else if !v.listed && p.isDynamic() {
		parts = append(parts, "DNS or Consul does not list this node")
	}
	for _, c := range v.silent {
		parts = append(parts, fmt.Sprintf("%s: %v", c.address, c.err))
	}
	if v.hidden {
		parts = append(parts, "one of them had the cluster's data; if all data is lost, restore a backup or empty this data directory")
	}
	if p.Consul != nil && len(v.silent) > 0 {
		parts = append(parts, "deregister the nodes that no longer exist from Consul")
	}
	return strings.Join(parts, "; ")
}
