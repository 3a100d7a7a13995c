package discovery

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/transport"
)

// Claim is how strongly a node holds on to its cluster when it meets another. The numbers are sent to
// peers.
type Claim int

// The claims, the weakest first: see DESIGN.md.
const (
	Provisional Claim = iota + 1
	New
	Firm
)

// Membership is a node's view of its cluster.
type Membership struct {
	Cluster string // the cluster's id; "" while the node is starting
	Self    uint64
	Groups  int               // the number of data groups
	Members map[uint64]string // the peer addresses
	Removed []uint64
	Voters  int
}

// Member is the running node, once it has a cluster.
type Member interface {
	Membership() Membership
	// Claim may have to count the node's messages.
	Claim() Claim
	// Missing returns the peer addresses of the members that do not answer.
	Missing() []string
	// CatchUp returns nil once Membership shows every earlier change, and the node can add members.
	CatchUp(ctx context.Context) error
	// Add makes a node a learner. Repeating it does nothing.
	Add(ctx context.Context, id uint64, address string) error
	// GiveWay makes the node leave its cluster for that at an address, unless its claim is firm by then.
	GiveWay(address string)
	// ServeAlone ends the provisional state of a founder that the registry did not list at first.
	ServeAlone()
	// Serves reports whether load balancers should send clients to the node.
	Serves() bool
}

// Options configure a Service.
type Options struct {
	Plan Plan
	// Transport has the peer port, its protection and the network.
	Transport transport.Options
	// Exposed is set if the port has a secret, but admits nodes without it. The Service then acts on no
	// node's request.
	Exposed bool
	Probed  http.Handler // serves probes; may be nil
	Files   Files
	Logger  *slog.Logger
}

// Service is one node's part in discovery.
type Service struct {
	plan      Plan
	transport transport.Options
	dialler   *transport.Transport
	host      platform.Host
	consul    *consulClient // nil unless the plan has Consul
	log       *slog.Logger
	exposed   bool
	probed    http.Handler
	files     Files
	token     string // tells this process from others that answer at an address
	began     time.Time
	admitting chan struct{} // a semaphore: one node is added at a time

	mu        sync.Mutex // guards the following fields
	seeking   bool       // Find is running, and has not decided
	candidate bool
	member    Member          // nil until Attach
	clustered map[string]bool // the addresses whose last answer was that they have a cluster
	callers   map[string]bool // the addresses of members that miss a node at this node's address
	last      survey          // the latest survey of Watch
	rival     string          // the address of another cluster to which this node cannot give way
}

// Open returns a Service, which must be closed.
func Open(o Options) (s *Service, err error) {
	s = &Service{
		plan:      o.Plan,
		transport: o.Transport,
		host:      platform.Host{Network: o.Transport.Network},
		log:       o.Logger,
		exposed:   o.Exposed,
		probed:    o.Probed,
		files:     o.Files,
		token:     rand.Text(),
		began:     time.Now(),
		admitting: make(chan struct{}, 1),
		clustered: map[string]bool{},
		callers:   map[string]bool{},
	}
	s.transport.Advertise = o.Plan.Address
	s.transport.Logger = o.Logger
	s.transport.Inquired = s.Answer
	if o.Plan.Consul != nil {
		if s.consul, err = newConsulClient(&s.plan, s.host, s.log); err != nil {
			return nil, err
		}
	}
	outgoing := s.transport
	outgoing.Listen = ""
	s.dialler, err = transport.Start(outgoing)
	return s, err
}

// Close releases the Service's connections.
func (s *Service) Close() error {
	if s.consul != nil {
		s.consul.close()
	}
	return s.dialler.Close()
}

// Attach makes the Service answer for a running node.
func (s *Service) Attach(m Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.member = m
}

// question is the body of an inquiry. Nodes of different versions exchange it, so its fields must
// stay. With only Address, it asks for the node's state.
type question struct {
	Address string `json:"address"`           // of the sender
	Missed  bool   `json:"missed,omitempty"`  // the sender's cluster has a member at the receiver's address
	Join    bool   `json:"join,omitempty"`    // the sender asks for an id, or to be added with ID
	ID      uint64 `json:"id,omitempty"`      // an id that was offered
	Cluster string `json:"cluster,omitempty"` // the cluster that has offered ID
	// Returning is set by a Lookout that the receiver has dialled.
	Returning bool `json:"returning,omitempty"`
	// Probe is the path and the query of a probe, which has no other field.
	Probe string `json:"probe,omitempty"`
	// Joiner is the request of a Joiner, which has no other field.
	Joiner *joinRequest `json:"joiner,omitempty"`
}

// answer is a node's response to a question. Its fields must stay too.
type answer struct {
	Token     string `json:"token"`
	Address   string `json:"address"`
	Candidate bool   `json:"candidate,omitempty"`
	// Member is set if the node has a cluster. The following fields are empty while it is starting.
	Member  bool     `json:"member,omitempty"`
	Cluster string   `json:"cluster,omitempty"`
	Claim   Claim    `json:"claim,omitempty"`
	Groups  int      `json:"groups,omitempty"`
	Removed []uint64 `json:"removed,omitempty"`
	// A request to join gets one of these.
	Offer   uint64 `json:"offer,omitempty"`
	Added   bool   `json:"added,omitempty"`
	Refusal string `json:"refusal,omitempty"`
}

// callersMax limits the members that a node remembers as missing it.
const callersMax = 16

// Answer responds to another node's inquiry.
func (s *Service) Answer(ctx context.Context, text []byte) []byte {
	var q question
	if json.Unmarshal(text, &q) != nil {
		return nil
	}
	if q.Probe != "" {
		return s.answerProbe(ctx, q.Probe)
	}
	s.mu.Lock()
	a := answer{Token: s.token, Address: s.plan.Address, Candidate: s.candidate, Member: !s.seeking}
	member := s.member
	if q.Missed && !s.exposed && len(s.callers) < callersMax {
		s.callers[q.Address] = true
		s.clustered[q.Address] = true
	}
	s.mu.Unlock()
	if member != nil {
		m := member.Membership()
		a.Cluster = m.Cluster
		a.Claim = member.Claim()
		a.Groups = m.Groups
		a.Removed = m.Removed
	}
	if q.Join {
		if err := s.admit(ctx, member, q, &a); err != nil {
			a.Refusal = err.Error()
		}
	}
	text, _ = json.Marshal(a) // the type has nothing that can fail
	return text
}

// ask sends a question to the node at an address.
func (s *Service) ask(ctx context.Context, address string, q question, timeout time.Duration) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	q.Address = s.plan.Address
	text, _ := json.Marshal(q) // the type has nothing that can fail
	if text, err = s.dialler.Inquire(ctx, address, text); err != nil {
		return a, err
	}
	return a, json.Unmarshal(text, &a)
}
