package scrub

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/transport"
)

// askTimeout is how long a node that cannot start waits for another's answer.
const askTimeout = 3 * time.Second

// question asks a member of a cluster for its condition. It is an inquiry, because its sender runs no Raft group.
type question struct {
	Cluster string `json:"condition_in"`
	Node    uint64 `json:"condition_of"`

	From      uint64                           `json:"from,omitempty"`
	Committed map[uint64]replication.Committed `json:"committed,omitempty"` // by group
}

// Answer responds to the question of an Inquirer. It returns nil for any other inquiry.
func (s *Service) Answer(text []byte) []byte {
	var q question
	if !s.opened.Load() || json.Unmarshal(text, &q) != nil || q.Cluster != s.o.Dir.Identity().ClusterID || q.Node != s.o.Groups.Self() {
		return nil
	}
	c := s.condition()
	for id, entry := range q.Committed {
		// The class confirmed may lose committed entries, and the node that asks would then wait for ever.
		if g := c.Groups[id]; g.HasLog && !s.o.Groups.Status(id).Durability.Confirmed {
			g.Older = s.o.Groups.Node().IsMissing(s.o.Groups.Replica(id).Raft(), q.From, entry)
			c.Groups[id] = g
		}
	}
	text, _ = json.Marshal(c) // the type has nothing that can fail
	return text
}

// Inquirer gathers evidence for a node that cannot start. That node may be unable to read the members' addresses,
// so it asks those that dial its peer port.
type Inquirer struct {
	self      uint64
	committed map[uint64]replication.Committed
	log       *slog.Logger
	port      *transport.Transport

	mu      sync.Mutex
	callers map[uint64]transport.Hello
	foreign bool // see Evidence
}

// Inquire opens the peer port of a stopped node. The caller must close the result.
func Inquire(dir *datadir.Dir, o transport.Options) (q *Inquirer, err error) {
	self := dir.Identity()
	q = &Inquirer{self: self.NodeID, log: o.Logger, callers: map[uint64]transport.Hello{}}
	q.committed = replication.KnownCommitted(dir.FS(), dir.Path(datadir.LogDir), self.ClusterID)
	o.Called = func(h transport.Hello) {
		if h.To != self.NodeID || h.From == self.NodeID {
			return
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		switch {
		case h.Cluster == self.ClusterID || self.ClusterID == "":
			q.callers[h.From] = h
		case h.Cluster != "": // the nodes of another cluster may have none of this node's data, so they are not asked
			q.foreign = true
		}
	}
	q.port, err = transport.Start(o)
	return q, err
}

// Close frees the peer port.
func (q *Inquirer) Close() error { return q.port.Close() }

// Ask returns the present answers of the members that have called.
func (q *Inquirer) Ask(ctx context.Context) Evidence {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	e := Evidence{self: q.self, asked: time.Now(), answers: map[uint64]condition{}}
	var asking sync.WaitGroup
	q.mu.Lock()
	e.foreign = q.foreign
	for id, h := range q.callers {
		asking.Go(func() {
			defer panics.Recover(q.log, panics.Peer, nil)
			text, _ := json.Marshal(question{h.Cluster, id, q.self, q.committed}) // the type has nothing that can fail
			text, err := q.port.Inquire(ctx, h.Address, text)
			var c condition
			if err == nil && json.Unmarshal(text, &c) == nil && c.Groups != nil { // discovery answers any question
				q.mu.Lock()
				defer q.mu.Unlock()
				e.answers[id] = c
			}
		})
	}
	q.mu.Unlock()
	asking.Wait()
	return e
}

// ask returns the present conditions of all members, for a running node.
func (s *Service) ask(ctx context.Context) Evidence {
	self := s.o.Groups.Self()
	others := slices.DeleteFunc(slices.Clone(s.o.Groups.Members()), func(id uint64) bool { return id == self })
	e := Evidence{self: self, asked: time.Now(), answers: map[uint64]condition{self: s.condition()}}
	answers, _ := conditionMethod.CallAll(ctx, s.o.Groups.Peers(), others, peer.None{})
	maps.Copy(e.answers, answers)
	return e
}
