package groups

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Message bodies are read with a Request, because a Query would copy and encode them, and would put
// the load on the leader. A Request names a log entry, and any replica that has applied that entry
// can respond, even without a leader.

// Request is a request to a replica of a group.
type Request struct {
	Kind  string // as given to Serve
	Index uint64 // the replica must have applied this entry
	Body  []byte
}

// Handler answers the body of a Request. With ErrLater the requester tries the other replicas, and
// then this one again.
type Handler func(r *Replica, body []byte) ([]byte, error)

// ErrLater means that a replica cannot answer a request at present.
var ErrLater = errors.New("no replica of the Raft group can answer at present")

// fetchMethod carries a Request: the group, the index, the kind, a zero byte and the body.
var fetchMethod = peer.Method[[]byte, []byte]{Name: "fetch", Prefixed: true}

// The first byte of a response. An empty response means ErrLater.
const (
	responseBody = iota
	responseError
)

const (
	// fetchesAtOnce bounds a node's concurrent requests, and so the memory of their responses.
	// One group gets only a part, so that its silent replicas do not stall the other groups.
	fetchesAtOnce      = 3 * groupFetchesAtOnce
	groupFetchesAtOnce = 8
	// silentAfter is the time without a response after which the next replica may be asked too.
	silentAfter = 250 * time.Millisecond
	// FetchTimeout is how long a client's request may wait for a replica to respond.
	FetchTimeout = 15 * time.Second
	// applyWait is how long a replica waits for the entry that a request names.
	applyWait = 50 * time.Millisecond
)

// Serve sets the handler of a kind of request. It must be called before the groups start.
func (s *Set) Serve(kind string, h Handler) { s.handlers.Store(kind, h) }

// Current reports whether this node's own replica is the source of its clients' effects, and so as
// new as everything that they have seen.
func (r *Replica) Current() bool { return r.Local() && !r.State.Fed().Active }

// Summary returns the summary of a group's state that the leader sends to a node without a replica.
// It is nil if this node receives no such feed, or has had no client in the group since it
// registered.
func (r *Replica) Summary() *core.Summary {
	if !r.registered.Load() {
		return nil
	}
	return r.State.Fed().Summary
}

// Fetch sends a request to a group's replicas, and retries while none can respond yet, until ctx
// ends.
func (r *Replica) Fetch(ctx context.Context, q Request) ([]byte, error) {
	for pauses := task.Doubling(2*time.Millisecond, 250*time.Millisecond); ; {
		response, err := r.TryFetch(ctx, q)
		if !errors.Is(err, ErrLater) {
			return response, err
		}
		if !task.Sleep(ctx, pauses.NextBackOff()) {
			return nil, err
		}
	}
}

// TryFetch asks the group's voters in turn, and returns the first response. The error is that of a
// handler if a majority has failed, and otherwise ErrLater.
func (r *Replica) TryFetch(ctx context.Context, q Request) ([]byte, error) {
	for _, slots := range []chan struct{}{r.fetching, r.set.fetching} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return nil, fmt.Errorf("group %d: %w", r.ID, ErrLater)
		}
	}
	return r.askInTurn(ctx, r.voters(), q)
}

// fetched is one replica's response to a request, or the error.
type fetched struct {
	node uint64
	body []byte
	err  error
}

// askInTurn asks the next voter when one has failed or is unresponsive. It still accepts a late
// response, so a slow network delays a request but cannot starve it.
func (r *Replica) askInTurn(ctx context.Context, voters []uint64, q Request) ([]byte, error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan fetched, len(voters))
	var asked, ended, failures int
	var failure error
	askNext := func() {
		if asked == len(voters) {
			return
		}
		x := fetched{node: voters[asked], err: ErrLater}
		asked++
		running.Go(func() {
			defer func() { results <- x }()
			defer panics.Recover(r.set.log, panics.Request, nil)
			x.body, x.err = r.FetchFrom(ctx, x.node, q)
		})
	}
	askNext()
	for ended < asked {
		select {
		case <-time.After(silentAfter):
			if r.set.node.Silence(voters[asked-1]) >= silentAfter/2 { // otherwise the node is still sending earlier responses
				askNext()
			}
		case x := <-results:
			if x.err == nil {
				r.fetchedFrom.Store(x.node)
				return x.body, nil
			}
			if !errors.Is(x.err, ErrLater) {
				failures++
				if !foundDamage(failure) {
					failure = x.err
				}
			}
			ended++
			if failures > len(voters)/2 && (!foundDamage(failure) || ended == len(voters)) { // the last copy may be the intact one
				return nil, failure
			}
			askNext()
		}
	}
	return nil, fmt.Errorf("group %d: %w", r.ID, ErrLater)
}

// voters returns the group's voters in the order in which to ask them: the one that responded last,
// then the followers, then the leader. Nodes start with different followers, to spread the load.
func (r *Replica) voters() []uint64 {
	status := r.set.Status(r.ID)
	if len(status.Voters) == 0 {
		return nil
	}
	first := r.set.self % uint64(len(status.Voters))
	answered := r.fetchedFrom.Load()
	ids := slices.Concat(status.Voters[first:], status.Voters[:first])
	rank := func(id uint64) int {
		switch id {
		case answered:
			return -1
		case status.Leader:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return rank(a) - rank(b) })
	return ids
}

// FetchFrom sends a request to one node, which may be this one. The error is ErrLater if that node
// does not respond or has no replica.
func (r *Replica) FetchFrom(ctx context.Context, node uint64, q Request) ([]byte, error) {
	if node == r.set.self {
		return r.serve(q)
	}
	response, err := fetchMethod.Call(ctx, r.set.peers, node, q.encode(r.ID))
	switch {
	case err != nil || len(response) == 0:
		return nil, ErrLater
	case response[0] != responseBody:
		return nil, fmt.Errorf("node %d: %s", node, response[1:])
	}
	return response[1:], nil
}

func (q Request) encode(group uint64) []byte {
	head := binary.BigEndian.AppendUint64(nil, group)
	head = binary.BigEndian.AppendUint64(head, q.Index)
	return slices.Concat(head, []byte(q.Kind+"\x00"), q.Body)
}

// answerFetch responds to another node's Request.
func (s *Set) answerFetch(q []byte) []byte {
	if len(q) < 16 {
		return nil
	}
	r := s.Replica(binary.BigEndian.Uint64(q))
	if r == nil {
		return nil
	}
	kind, body, _ := bytes.Cut(q[16:], []byte{0})
	switch body, err := r.serve(Request{string(kind), binary.BigEndian.Uint64(q[8:]), body}); {
	case errors.Is(err, ErrLater):
		return nil
	case err != nil:
		return append([]byte{responseError}, err.Error()...)
	default:
		return append([]byte{responseBody}, body...)
	}
}

func (r *Replica) serve(q Request) ([]byte, error) {
	h, known := r.set.handlers.Load(q.Kind)
	if !known || r.Raft() == nil || !r.Local() {
		return nil, ErrLater
	}
	if r.State.Emitted() < q.Index {
		ctx, cancel := context.WithTimeout(context.Background(), applyWait)
		defer cancel()
		if r.Raft().Await(ctx, func() bool { return r.State.Emitted() >= q.Index }) != nil {
			return nil, ErrLater
		}
	}
	response, err := h.(Handler)(r, q.Body)
	if !r.Local() { // the replica was discarded meanwhile
		return nil, ErrLater
	}
	return response, err
}
