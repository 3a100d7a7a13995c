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

// Lookout searches for the cluster of a node that would otherwise begin one by itself.
// That cluster may have grown since, and its members then dial this node's address.
type Lookout struct {
	Transport transport.Options // the peer port, its protection, the network and the logger
	// Ask queries the other places at which the settings expect the cluster. An error means that one of
	// them has not answered. It may be nil.
	Ask     func(context.Context) (exists bool, err error)
	Waiting func(reason string)

	// If Cluster is set, only its members with data count. The search then ends early once all of Peers
	// have called from outside it.
	Cluster string
	Peers   []uint64
}

// Search returns the node's place in a cluster that has called it, or the zero Place if the node may
// found one. It returns founding.ErrExists if Ask has found the cluster.
func (l Lookout) Search(ctx context.Context) (Place, error) {
	var caller atomic.Pointer[transport.Hello]
	var outsiders sync.Map
	l.Transport.Called = func(h transport.Hello) {
		if l.isMember(&h) {
			caller.Store(&h)
		} else {
			outsiders.Store(h.From, true)
		}
	}
	awaited := func(id uint64) bool {
		_, called := outsiders.Load(id)
		return !called
	}
	port, err := transport.Start(l.Transport)
	if err != nil {
		return Place{}, err
	}
	defer port.Close()
	began := time.Now()
	for logged := began; ; {
		var exists bool
		var failure error
		pause := findInterval / 5
		if l.Ask != nil {
			exists, failure = l.Ask(ctx)
			pause = findInterval
		}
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
		e := founding.Evidence{Exists: exists || h != nil, Unanswered: failure != nil, Waited: time.Since(began), Timeout: founding.Timeout}
		if len(l.Peers) == 0 || slices.ContainsFunc(l.Peers, awaited) {
			e.Listen = callWait
		}
		reason := e.Check()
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
		if !task.Sleep(ctx, pause) {
			return Place{}, fmt.Errorf("stopped before this node found its cluster: %v", reason)
		}
	}
}

func (l Lookout) isMember(caller *transport.Hello) bool {
	if l.Cluster == "" {
		return caller.Cluster != ""
	}
	return caller.Cluster == l.Cluster && !caller.Fresh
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
