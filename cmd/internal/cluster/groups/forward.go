package groups

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/internal/panics"
)

// queryMethod carries a Query as a gob stream: a request, then the arguments. The response is a gob
// stream too: for each group in order a status and, unless that has an error, the result. It may
// end early, and the caller asks again for the rest.
var queryMethod = peer.Method[[]byte, []byte]{Name: "query", Prefixed: true, Timeout: replicaTimeout}

const (
	// catchUpTimeout is how long a replica may take to apply the entries that the caller has seen.
	catchUpTimeout = 2 * time.Second
	// replicaTimeout is the time for one node's response.
	replicaTimeout = 2 * catchUpTimeout
	// responseBytesMax bounds a response. It is below the limit of replication.Node.Ask.
	responseBytesMax = 30 << 20
)

type request struct {
	Query  string
	Groups []uint64
	Seen   []uint64 // for each group, the last entry that the caller knows of
}

type verdict struct {
	Applied uint64
	Error   string
}

// untypedQuery is the part of a Query that is compiled once, instead of for each pair of types. It
// passes arguments and results as pointers.
type untypedQuery struct {
	name         string
	args, result reflect.Type
	run          func(r *Replica, args any) (result any, err error) // does not wait for a replica that is stuck
}

// search sends a query to a replica of each group, and returns the errors of those that have none.
// It asks in rounds: each group goes to its best node that has not failed yet.
func (q *untypedQuery) search(
	ctx context.Context, s *Set, ids []uint64, args any, take func(group, node uint64, result any),
) map[uint64]error {
	failed := map[uint64]error{}
	tried := map[uint64][]uint64{}
	down := map[uint64]error{}
	for len(ids) > 0 {
		byNode := map[uint64][]uint64{}
		for _, id := range ids {
			if node := s.nextReplica(id, tried[id], down); node != 0 && (node == s.self || ctx.Err() == nil) {
				byNode[node] = append(byNode[node], id)
			} else {
				first := s.firstDown(id, down)
				failed[id] = unavailable(id, cmp.Or(failed[id], ctx.Err(), first))
			}
		}
		ids = nil
		responses := make(chan response, len(byNode))
		for node, asked := range byNode {
			if node == s.self {
				continue
			}
			go func() {
				x := response{node: node, asked: asked, err: errors.New("internal error")}
				defer func() { responses <- x }()
				defer panics.Recover(s.log, panics.Request, nil)
				x.outcomes, x.err = q.askNode(ctx, s, node, asked, args)
			}()
		}
		if asked := byNode[s.self]; asked != nil {
			responses <- q.askSelf(s, asked, args)
		}
		for range byNode {
			x := <-responses
			if x.err != nil {
				down[x.node] = x.err
			}
			ids = append(ids, x.asked[len(x.outcomes):]...)
			for i, o := range x.outcomes {
				if id := x.asked[i]; o.err == nil {
					delete(failed, id)
					take(id, x.node, o.result)
				} else {
					failed[id] = fmt.Errorf("node %d: %w", x.node, o.err)
					tried[id] = append(tried[id], x.node)
					ids = append(ids, id)
				}
			}
		}
	}
	return failed
}

// response has one node's results for a prefix of the groups in asked. Unless the request failed,
// there is at least one result.
type response struct {
	node     uint64
	asked    []uint64
	outcomes []outcome
	err      error
}

type outcome struct {
	result any
	err    error
}

func unavailable(group uint64, cause error) error {
	return fmt.Errorf("%w: no replica of group %d answers (%w); check its nodes with understudy status", ErrUnavailable, group, cause)
}

// firstDown returns the error of the first of a group's nodes that has not responded.
func (s *Set) firstDown(id uint64, down map[uint64]error) error {
	for _, node := range s.replicaNodes(id) {
		if err := down[node]; err != nil {
			return err
		}
	}
	return ErrNoReplica
}

// nextReplica returns the node to ask next about a group, or 0 if none is left.
func (s *Set) nextReplica(id uint64, tried []uint64, down map[uint64]error) uint64 {
	r := s.Replica(id)
	switch {
	case r == nil, r.current() && slices.Contains(tried, s.self):
		return 0
	case r.current():
		return s.self
	}
	for _, node := range s.replicaNodes(id) {
		if node != s.self && down[node] == nil && !slices.Contains(tried, node) {
			return node
		}
	}
	return 0
}

// replicaNodes returns the nodes that may have a replica of a group, the leader first. A node that
// has not heard from a leader since its start does not know the group's members.
func (s *Set) replicaNodes(id uint64) []uint64 {
	status := s.Status(id)
	switch {
	case status.Leader != 0:
		return slices.Concat([]uint64{status.Leader}, status.Voters, status.Learners)
	case len(status.Voters) == 0:
		return s.Members()
	}
	return slices.Concat(status.Voters, status.Learners)
}

func (q *untypedQuery) askSelf(s *Set, ids []uint64, args any) response {
	x := response{node: s.self, asked: ids, outcomes: make([]outcome, len(ids))}
	for i, id := range ids {
		x.outcomes[i].result, x.outcomes[i].err = q.run(s.Replica(id), args)
	}
	return x
}

func (q *untypedQuery) askNode(ctx context.Context, s *Set, node uint64, ids []uint64, args any) (outcomes []outcome, err error) {
	x := request{Query: q.name, Groups: ids}
	for _, id := range ids {
		x.Seen = append(x.Seen, s.Replica(id).seen())
	}
	question := new(bytes.Buffer)
	e := gob.NewEncoder(question)
	if err := errors.Join(e.Encode(x), e.Encode(args)); err != nil {
		return nil, err
	}
	b, err := queryMethod.Call(ctx, s.peers, node, question.Bytes())
	if err != nil {
		return nil, err
	}
	rest := bytes.NewReader(b)
	for d := gob.NewDecoder(rest); len(outcomes) < len(ids) && (rest.Len() > 0 || len(outcomes) == 0); {
		var v verdict
		var o outcome
		if err = d.Decode(&v); err == nil && v.Error == "" {
			o.result = reflect.New(q.result).Interface()
			err = d.Decode(o.result)
		}
		if err != nil {
			return nil, fmt.Errorf("node %d runs another version, which does not support query %s: %w", node, q.name, err)
		}
		if v.Error != "" {
			o.err = errors.New(v.Error)
		}
		s.Replica(ids[len(outcomes)]).see(v.Applied)
		outcomes = append(outcomes, o)
	}
	return outcomes, nil
}

// answerQuery answers another node's Query.
func (s *Set) answerQuery(question []byte) []byte {
	var x request
	d := gob.NewDecoder(bytes.NewReader(question))
	if d.Decode(&x) != nil || queries[x.Query] == nil || len(x.Seen) != len(x.Groups) {
		return nil
	}
	return queries[x.Query].answer(s, x, d)
}

func (q *untypedQuery) answer(s *Set, x request, d *gob.Decoder) []byte {
	args := reflect.New(q.args).Interface()
	if d.Decode(args) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), catchUpTimeout)
	defer cancel()
	var out bytes.Buffer
	e := gob.NewEncoder(&out)
	for i, id := range x.Groups {
		var result any
		var v verdict
		r := s.Replica(id)
		err := r.catchUp(ctx, x.Seen[i])
		if err == nil {
			result, err = q.run(r, args)
			v.Applied, _ = r.State.Applied()
		}
		before := out.Len()
		if err != nil {
			err = e.Encode(verdict{Error: err.Error()})
		} else if err = errors.Join(e.Encode(v), e.Encode(result)); out.Len() > responseBytesMax {
			err = fmt.Errorf("the result exceeds %d MiB", responseBytesMax>>20)
		}
		if err == nil {
			continue
		}
		out.Truncate(before)
		if i == 0 {
			_ = gob.NewEncoder(&out).Encode(verdict{Error: err.Error()}) // a buffer does not fail
		}
		break
	}
	return out.Bytes()
}

// catchUp waits until this node's replica has applied an entry. r may be nil.
func (r *Replica) catchUp(ctx context.Context, index uint64) error {
	switch {
	case r == nil || !r.Local():
		return ErrNoReplica
	case r.Raft() == nil:
		return errStarting
	case r.Raft().Status().Error != "":
		return errors.New("the replica has stopped")
	}
	err := r.Raft().Await(ctx, func() bool {
		applied, _ := r.State.Applied()
		return applied >= index || !r.Local()
	})
	if err != nil {
		return errBehind
	}
	return nil
}

// seen returns the highest log index whose effect this node has observed through another node.
func (r *Replica) seen() uint64 {
	if g := r.Raft(); g != nil {
		return max(g.Seen(), r.answered.Load())
	}
	return 0
}

// see records that a query result reflected the log up to index, so that later queries never show
// an older state.
func (r *Replica) see(index uint64) {
	for was := r.answered.Load(); was < index && !r.answered.CompareAndSwap(was, index); {
		was = r.answered.Load()
	}
}

// current reports whether this node has a replica with every entry that it has seen elsewhere. A
// new replica is behind at first.
func (r *Replica) current() bool {
	if seen := r.seen(); seen != 0 {
		if applied, _ := r.State.Applied(); applied < seen {
			return false
		}
	}
	return r.Local()
}
