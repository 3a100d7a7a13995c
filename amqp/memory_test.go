package amqp_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// memory is a fake Raft group without a log, which applies commands as they are submitted.
type memory struct {
	mu      sync.Mutex
	machine *core.Machine
	broker  *session.Broker
	index   uint64
	seq     uint64
	entries map[uint64][]byte
	clock   int64 // Unix milliseconds; 0 uses the real clock
}

const node, group = 1, 1

func newMemory(t testing.TB) *memory {
	m := &memory{machine: core.New(group), entries: map[uint64][]byte{}}
	m.broker = session.New(session.Options{
		Node: node,
		VhostHome: func(v string) (session.Home, bool) {
			return session.Home{Group: group}, v == "/"
		},
	})
	m.control(t, &entry.LevelRaise{Level: entry.Level}) // the feature level of a new cluster
	m.control(t, &entry.NodeUp{Node: node, Nonce: 1})
	m.control(t, &entry.LeaderUp{Node: node, Term: 1})
	m.control(t, &entry.VhostCreate{ID: "v", Name: "/"})
	m.broker.AddGroup(group, m, m)
	m.broker.Registered(group, 1)
	return m
}

func (m *memory) control(t testing.TB, cmd entry.Command) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.apply(0, 0, entry.Append(nil, cmd)); err != nil {
		t.Fatal(err)
	}
}

// SubmitLater implements session.Submitter.
func (*memory) AwaitTurn(string, int) func(int) { return func(int) {} }

func (m *memory) SubmitLater(commands []byte, n int) error { return m.Submit(commands, n) }

func (m *memory) SubmitJoined(pieces [][]byte, n int) error {
	return m.Submit(slices.Concat(pieces...), n)
}

func (m *memory) SubmitRelaxed(b []byte, n int, later bool) error {
	if later {
		return m.SubmitLater(b, n)
	}
	return m.Submit(b, n)
}

// Preview makes every reply come from the log.
func (*memory) Preview(core.PreviewRequest) core.Preview { return core.Preview{} }

// Submit implements session.Submitter.
func (m *memory) Submit(commands []byte, _ int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seq++
	return m.apply(1, m.seq, commands)
}

func (m *memory) apply(incarnation, seq uint64, commands []byte) error {
	m.index++
	now := m.clock
	if now == 0 {
		now = time.Now().UnixMilli()
	}
	data := entry.AppendBatch(entry.AppendHeader(nil, now), node, incarnation, seq, commands)
	m.entries[m.index] = data
	fx := core.Effects{Node: node}
	if err := m.machine.Apply(m.index, data, &fx); err != nil {
		return err
	}
	m.broker.Dispatch(group, &fx)
	if !fx.Unread {
		return nil
	}
	var read []byte
	for _, x := range m.machine.Unread(100) {
		at := x.Loc.Offset()
		read = entry.Append(read, x.Read(m.entries[x.Loc.Index()][at:at+int(x.Size)]))
	}
	return m.apply(0, 0, read)
}

// View calls f with the state machine.
func (m *memory) View(f func(*core.View)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.machine.View)
}

func (*memory) Remote() bool { return false }

func (*memory) FetchContents([]message.Part) ([][]byte, error) { return nil, errors.ErrUnsupported }

func (m *memory) Has(x session.Stored) (there bool) {
	m.View(func(machine *core.View) { there = x.In(machine) })
	return there
}

// Content implements session.Contents.
func (m *memory) Content(loc message.Loc, size uint32) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.entries[loc.Index()]
	if !ok || loc.Offset()+int(size) > len(data) {
		return nil, fmt.Errorf("no content at %d", loc)
	}
	return data[loc.Offset() : loc.Offset()+int(size)], nil
}

func (m *memory) look() endpoint.Look {
	locked := func(f func()) {
		m.mu.Lock()
		defer m.mu.Unlock()
		f()
	}
	return endpoint.Look{
		Queue: func(vhost, name string) (q endpoint.Queue, there bool) {
			locked(func() { q.QueueInfo, there = m.machine.Queue(vhost, name) })
			q.Type = core.QueueType(q.Arguments)
			q.Leader = "one"
			q.Replicas = []string{"one"}
			return q, there
		},
		Exchange: func(vhost, name string) (there bool) {
			locked(func() { _, there = m.machine.ExchangeType(vhost, name) })
			return there
		},
		Bindings: func(vhost, source, destination string, toQueue bool) (list []core.BindingInfo) {
			locked(func() { list = m.machine.BindingsFrom(vhost, source, destination, toQueue) })
			return list
		},
		BindingsTo: func(vhost, queue string) (list []core.BindingInfo) {
			locked(func() { list = m.machine.BindingsTo(vhost, queue, true, &core.Place{}, 100) })
			return list
		},
	}
}

// serve starts a server with an in-memory state machine, and returns its address. It stops when the
// test ends.
func serve(t testing.TB, change func(*amqp.Options)) (*amqp.Server, *memory, string) {
	t.Helper()
	m := newMemory(t)
	logins := auth.New(auth.Options{Users: auth.Static{"guest": {Name: "guest", PasswordHash: auth.HashPassword("guest")}}})
	o := amqp.Options{Endpoint: endpoint.Options{
		Attach: endpoint.Sessions(m.broker),
		Authenticate: func(user, password string, peer net.Addr) (string, error) {
			return amqp.NameOf(logins.Authenticate(user, password, peer))
		},
		LoginDelay: time.Millisecond,
		Look:       m.look(),
	}}
	if change != nil {
		change(&o)
	}
	s := amqp.New(o)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.ServePort(context.Background(), l, amqp.Port{Protocol: amqp.AMQP}) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := s.Close(ctx, "shutdown"); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return s, m, l.Addr().String()
}
