package management

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
)

// What a vhost holds every node knows from its own replica. What only one node knows, the others
// ask it for.

const askTimeout = 2 * time.Second // for the other nodes' answers to a listing

// question is what nodes ask each other, as JSON. Nodes trust each other: who may see the answer,
// or have the thing done, is for the asking one to say.
type question struct {
	Want      string `json:"want"`                // one of the wants
	Name      string `json:"name,omitempty"`      // of a connection, a user or a bridge
	Vhost     string `json:"vhost,omitempty"`     // of a bridge,
	Component string `json:"component,omitempty"` // and its kind
	Reason    string `json:"reason,omitempty"`    // why it is closed
	Principal string `json:"principal,omitempty"` // selects one of the users with that name

	Sessions []SessionRef `json:"sessions,omitempty"` // that may be attached to the node
	Logins   []login      `json:"logins,omitempty"`   // that the asking node knows, or wants to know of

	From int64         `json:"from,omitempty"` // of a history: Unix ms,
	Step time.Duration `json:"step,omitempty"` // and the time between its samples

	Audit *api.AuditAsk `json:"audit,omitempty"`
}

// wants are the questions that a node answers, each with what askNode is asked for.
var wants = map[string]func(*Cluster, question) any{
	"node":             func(c *Cluster, _ question) any { return c.ownRow() },
	"connections":      func(c *Cluster, _ question) any { return c.ownConnections() },
	"attached":         func(c *Cluster, q question) any { return c.attachedHere(q.Sessions) },
	"attempts":         func(c *Cluster, _ question) any { return c.o.Attempts() },
	"users":            func(c *Cluster, _ question) any { return c.clients.Users() },
	"history":          func(c *Cluster, q question) any { return c.ownHistory(q) },
	"audit":            func(c *Cluster, q question) any { return c.ownAudit(q.Audit) },
	"problems":         func(c *Cluster, _ question) any { return c.lastProblems() },
	"health":           func(c *Cluster, _ question) any { return c.ownReport() },
	"forget":           func(c *Cluster, q question) any { return c.o.Link.Forget(q.Name) },
	"logins":           func(c *Cluster, q question) any { return c.logins.exchange(time.Now(), q.Logins) },
	"renew-login":      func(c *Cluster, q question) any { return c.logins.lease(time.Now(), q.Logins) },
	"shovels":          func(c *Cluster, _ question) any { return c.ownShovels() },
	"federation-links": func(c *Cluster, _ question) any { return c.ownFederationLinks() },
	"restart-bridge":   func(c *Cluster, q question) any { return c.o.Bridges.Restart(q.Vhost, q.Component, q.Name) },
	"lacking":          func(c *Cluster, _ question) any { return c.ownUnsupported() },
	"close":            func(c *Cluster, q question) any { return c.clients.CloseConnection(q.Name, q.Reason) },
	"close-user":       func(c *Cluster, q question) any { return c.closeOwnConnectionsOf(q) },

	"encryption":         func(c *Cluster, _ question) any { return c.o.Encryption.Status() },
	"encryption-rewrite": func(c *Cluster, _ question) any { return c.o.Encryption.BeginRewrite() },
}

// Answer answers another node. What it does not know, as a newer one might ask, gets no answer but
// null.
func (c *Cluster) Answer(text []byte) []byte {
	select {
	case <-c.begun:
	case <-time.After(askTimeout): // nobody waits any more
		return []byte("null")
	}
	var q question
	var answer any
	if err := json.Unmarshal(text, &q); err == nil {
		if want := wants[q.Want]; want != nil {
			answer = want(c, q)
		}
	}
	b, err := json.Marshal(answer)
	if err != nil {
		c.log.Error("reply to another node", "want", q.Want, "error", err)
		return []byte("null")
	}
	return b
}

var errNoSuchQuestion = errors.New("the node runs another version, which does not support this query")

// askNode puts a question to a node, this one included.
func askNode[T any](ctx context.Context, c *Cluster, id uint64, q question) (answer T, err error) {
	if id == c.cfg.NodeID {
		return wants[q.Want](c, q).(T), nil
	}
	text, err := json.Marshal(q)
	if err != nil {
		return answer, err
	}
	b, err := c.raft.Ask(ctx, id, text)
	if err != nil {
		return answer, err
	}
	if string(b) == "null" {
		return answer, fmt.Errorf("node %d: %w", id, errNoSuchQuestion)
	}
	return answer, json.Unmarshal(b, &answer)
}

// askAll puts a question to all nodes that run, this one included, and answers what they say, by
// node. One that does not answer in time is missing.
func askAll[T any](ctx context.Context, c *Cluster, q question) map[uint64]T {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	var wait sync.WaitGroup
	answers := map[uint64]T{}
	for _, id := range c.running() {
		wait.Go(func() {
			defer panics.Recover(c.log, panics.Request, nil)
			answer, err := askNode[T](ctx, c, id, q)
			if err != nil {
				level := slog.LevelWarn
				if errors.Is(err, errNoSuchQuestion) { // it says so at each call, until it is upgraded
					level = slog.LevelDebug
				}
				c.log.Log(ctx, level, "a node is missing from a listing", "node", id, "want", q.Want, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[id] = answer
		})
	}
	wait.Wait()
	return answers
}

// running are the nodes that the system group takes for up, and this one. On a standby that group
// tells of the source's nodes: all members are asked there.
func (c *Cluster) running() []uint64 {
	if s := c.groups.Status(groups.System); s.Standby {
		return slices.Concat(s.Voters, s.Learners)
	}
	ids := []uint64{c.cfg.NodeID}
	c.groups.View(groups.System, func(m *core.Machine) {
		for _, x := range m.Nodes() {
			if x.Up && x.Node != c.cfg.NodeID {
				ids = append(ids, x.Node)
			}
		}
	})
	return ids
}
