package discovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/founding"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/transport"
)

// callWait is the time within which a member dials the address of a peer that it misses.
const callWait = 3 * time.Second

// Lookout searches for the cluster of a node without data whose settings name no other first member.
// That cluster may have grown since, and its members then dial this node's address.
type Lookout struct {
	Transport transport.Options // the peer port, its protection, the network and the logger
	// Ask queries the other places at which the settings expect the cluster. An error means that one of
	// them has not answered.
	Ask     func(context.Context) (exists bool, err error)
	Waiting func(reason string)
}

// Search returns the node's place in a cluster that has called it, or the zero Place if the node may
// found one. It returns founding.ErrExists if Ask has found the cluster.
func (l Lookout) Search(ctx context.Context) (Place, error) {
	var caller atomic.Pointer[transport.Hello]
	l.Transport.Called = func(h transport.Hello) {
		if h.Cluster != "" {
			caller.Store(&h)
		}
	}
	port, err := transport.Start(l.Transport)
	if err != nil {
		return Place{}, err
	}
	defer port.Close()
	began := time.Now()
	for logged := began; ; {
		exists, failure := l.Ask(ctx)
		h := caller.Load()
		if h != nil {
			var place Place
			if place, failure = placeAt(ctx, port, h); failure == nil {
				return place, nil
			}
		}
		if exists && time.Since(began) >= callWait { // a call is preferred, because it needs no login
			return Place{}, founding.ErrExists
		}
		reason := founding.Evidence{
			Exists: exists || h != nil, Unanswered: failure != nil, Waited: time.Since(began), Listen: callWait, Timeout: founding.Timeout,
		}.Check()
		if reason == nil {
			return Place{}, ctx.Err()
		}
		if failure != nil {
			reason = fmt.Errorf("%v: %v", reason, failure)
		}
		l.Waiting(reason.Error())
		if time.Since(logged) >= logInterval {
			logged = time.Now()
			l.Transport.Logger.Warn("the node is waiting for its cluster", "reason", reason)
		}
		if !task.Sleep(ctx, findInterval) {
			return Place{}, fmt.Errorf("stopped before this node found its cluster: %v", reason)
		}
	}
}

// AwaitCall returns the node's place in a cluster if a member with data dials its address, and otherwise
// the zero Place. It returns early once all of peers have called from outside that cluster.
func AwaitCall(ctx context.Context, o transport.Options, cluster string, peers []uint64) (Place, error) {
	var member atomic.Pointer[transport.Hello]
	var outsiders sync.Map
	o.Called = func(h transport.Hello) {
		if h.Cluster == cluster && !h.Fresh {
			member.Store(&h)
		} else {
			outsiders.Store(h.From, true)
		}
	}
	port, err := transport.Start(o)
	if err != nil {
		return Place{}, err
	}
	defer port.Close()
	silent := func(id uint64) bool {
		_, called := outsiders.Load(id)
		return !called
	}
	for began := time.Now(); task.Sleep(ctx, findInterval/5); {
		if h := member.Load(); h != nil {
			place, err := placeAt(ctx, port, h)
			if err == nil {
				return place, nil
			}
			if time.Since(began) >= logInterval {
				began = time.Now()
				o.Logger.Warn("the node is waiting for its cluster", "reason", err)
			}
		} else if time.Since(began) >= callWait || (len(peers) > 0 && !slices.ContainsFunc(peers, silent)) {
			break
		}
	}
	return Place{}, ctx.Err()
}

// placeAt asks a member that has dialled this node for the details of its cluster.
func placeAt(ctx context.Context, port *transport.Transport, caller *transport.Hello) (Place, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	text, _ := json.Marshal(question{Returning: true}) // the type has nothing that can fail
	text, err := port.Inquire(ctx, caller.Address, text)
	var a answer
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	if err == nil && (a.Cluster != caller.Cluster || a.Groups < 1 || a.Groups > placement.GroupsMax) {
		err = errors.New("it is starting")
	}
	if err != nil {
		return Place{}, fmt.Errorf("node %d at %s has called, but does not describe its cluster; set join to a member's admin URL (%w)",
			caller.From, caller.Address, err)
	}
	return Place{Cluster: a.Cluster, ID: caller.To, Groups: a.Groups}, nil
}

// AnswerLookout responds to an inquiry for a node that takes no part in discovery. It returns nil
// unless a Lookout has asked.
func AnswerLookout(text []byte, cluster string, groups int) []byte {
	var q question
	if json.Unmarshal(text, &q) != nil || !q.Returning {
		return nil
	}
	text, _ = json.Marshal(answer{Member: true, Cluster: cluster, Groups: groups}) // the type has nothing that can fail
	return text
}
