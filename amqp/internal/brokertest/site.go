package brokertest

import (
	"context"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

const node, group = 1, 1

// Site is a cluster of one node.
type Site struct {
	Broker   *session.Broker
	Password atomic.Value // of every user

	rig        *Rig
	deployment string
	hosts      []string
	replicated atomic.Uint64

	mu               sync.Mutex
	machine          *core.Machine
	entries          [][]byte
	incarnation, seq uint64
	ahead            time.Duration // of its clock
	crashed          bool
}

func (r *Rig) newSite(deployment string) *Site {
	s := &Site{rig: r, deployment: deployment, machine: core.New(group)}
	s.Password.Store("secret")
	s.replicated.Store(math.MaxUint64)
	home := func(vhost string) (session.Home, bool) { return session.Home{ID: "v", Group: group}, vhost == "/" }
	s.Broker = session.New(session.Options{Node: node, VhostHome: home, Logger: r.log})
	s.Broker.AddGroup(group, s, s)
	return s
}

// Found starts an empty site of a deployment, with the queue q.
func (r *Rig) Found(deployment string, hosts ...string) *Site {
	s := r.newSite(deployment)
	s.control(&entry.LevelRaise{Level: entry.Level}, &entry.VhostCreate{ID: "v", Name: "/"})
	s.Serve(hosts...)
	ch := r.Channel(hosts[0])
	Must(ch.QueueDeclare("q", true, false, false, false, nil))
	return s
}

// Lag keeps the further entries from the standby, or lets it catch up.
func (s *Site) Lag(lags bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicated.Store(math.MaxUint64)
	if lags {
		s.replicated.Store(uint64(len(s.entries)))
	}
}

// Crash ends the site, and resets its connections.
func (s *Site) Crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashed = true
	for _, host := range s.hosts {
		s.rig.Network.Host(host).Crash()
	}
}

// Promote returns the site's promoted standby, which does not serve yet.
func (s *Site) Promote() *Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, at := s.rig.newSite(s.deployment), entry.Origin()
	next.control(&entry.LinkAttach{Cluster: "standby", Source: "primary", Position: at, Fingerprint: core.EmptyFingerprint()})
	for _, data := range s.entries[:min(uint64(len(s.entries)), s.replicated.Load())] {
		at = at.Next(1, data)
		next.apply(entry.AppendReplay(nil, &entry.Replay{Source: "primary", Group: group, Position: at, Inner: data}))
	}
	next.control(&entry.LinkPromote{Generation: entry.Generation{Number: 1, Cluster: "standby"}})
	return next
}

// Expire lets a day pass at the site alone, which ends the sessions that have no connection.
func (s *Site) Expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += 24 * time.Hour
	s.control(&entry.Tick{})
}

// Serve makes the site serve clients at the port 5672 of each host.
func (s *Site) Serve(hosts ...string) {
	r := s.rig
	s.hosts = hosts
	s.control(&entry.NodeUp{Node: node, Nonce: 1}, &entry.LeaderUp{Node: node, Term: 1})
	s.incarnation, _, s.seq = s.machine.Incarnation(node)
	s.Broker.Registered(group, s.incarnation)
	server := amqp.New(amqp.Options{Logger: r.log, Endpoint: endpoint.Options{
		Attach: endpoint.Sessions(s.Broker), Flow: s.Broker.Flow(), Authenticate: s.authenticate, Look: s.look(),
		Replicated: func(uint64) uint64 { return s.replicated.Load() }, Deployment: func() string { return s.deployment },
	}})
	for _, host := range hosts {
		l := Must(r.Network.Host(host).Listen("tcp", ":5672"))
		go server.ServePort(r.Context(), l, amqp.Port{Protocol: amqp.AMQP}) //nolint:errcheck // clients would fail
	}
	r.Cleanup(func() {
		_ = server.Close(r.Context(), "shutdown") // the context has ended, so this aborts the connections
		s.Broker.Unregistered(group, "shutdown")
	})
	go s.tick(r.Context())
}

func (s *Site) tick(ctx context.Context) {
	for task.Sleep(ctx, 200*time.Millisecond) {
		s.view(func() {
			if due := s.machine.NextDeadline(); due != 0 && due <= s.now() && !s.crashed {
				s.control(&entry.Tick{})
			}
		})
	}
}

func (s *Site) authenticate(user, password string, _ net.Addr) (string, error) {
	if password != s.Password.Load() {
		return "", new(auth.Refusal)
	}
	return user, nil
}

func (s *Site) look() endpoint.Look {
	return endpoint.Look{
		Queue: func(vhost, name string) (q endpoint.Queue, there bool) {
			s.view(func() { q.QueueInfo, there = s.machine.Queue(vhost, name) })
			q.Type, q.Replicas = core.QueueType(q.Arguments), []string{"one"}
			return q, there
		},
		Exchange: func(vhost, name string) (there bool) {
			s.view(func() { _, there = s.machine.ExchangeType(vhost, name) })
			return there
		},
	}
}

func (s *Site) view(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *Site) now() int64 { return time.Now().Add(s.ahead).UnixMilli() }

func (s *Site) control(commands ...entry.Command) {
	for _, cmd := range commands {
		s.apply(entry.AppendBatch(entry.AppendHeader(nil, s.now()), node, 0, 0, entry.Append(nil, cmd)))
	}
}

func (s *Site) apply(data []byte) {
	s.entries = append(s.entries, data)
	fx := core.Effects{Node: node}
	if err := s.machine.Apply(uint64(len(s.entries)), data, &fx); err != nil {
		s.rig.Error(err)
	}
	s.Broker.Dispatch(group, &fx)
}

// Submit implements session.Submitter.
func (s *Site) Submit(commands []byte, _ int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.crashed {
		s.seq++
		s.apply(entry.AppendBatch(entry.AppendHeader(nil, s.now()), node, s.incarnation, s.seq, commands))
	}
	return nil
}

// AwaitTurn implements session.Submitter.
func (*Site) AwaitTurn(string, int) func(int) { return func(int) {} }

// SubmitLater implements session.Submitter.
func (s *Site) SubmitLater(commands []byte, n int) error { return s.Submit(commands, n) }

// SubmitRelaxed implements session.Submitter.
func (s *Site) SubmitRelaxed(commands []byte, n int, _ bool) error { return s.Submit(commands, n) }

// SubmitJoined implements session.Submitter.
func (s *Site) SubmitJoined(pieces [][]byte, n int) error {
	return s.Submit(slices.Concat(pieces...), n)
}

// Preview implements session.Submitter.
func (s *Site) Preview(q core.PreviewRequest) (p core.Preview) {
	s.view(func() {
		q.Now = s.now()
		p = s.machine.Preview(q)
	})
	return p
}

// Content implements session.Contents.
func (s *Site) Content(loc message.Loc, size uint32) (content []byte, _ error) {
	s.view(func() { content = s.entries[loc.Index()-1][loc.Offset():][:size] })
	return content, nil
}

// Remote implements session.Contents.
func (*Site) Remote() bool { return false }

// FetchContents implements session.Contents.
func (*Site) FetchContents([]message.Part) ([][]byte, error) { return nil, errors.ErrUnsupported }

// Has implements session.Contents. Only permissions need it.
func (*Site) Has(session.Stored) bool { return false }
