package timeline

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/internal/panics"
)

// The coordinating node starts a job at a replica, which may be its own, and polls for the report.
// A job whose polls stop is cancelled.

const (
	pollWait    = time.Second
	pollSilence = 10 * time.Second
	chunkBytes  = 1 << 20
)

var (
	reachMethod = peer.Method[reachRequest, reach]{Name: "message-history-reach"}
	pollMethod  = peer.Method[pollRequest, polled]{Name: "message-history-poll", Timeout: pollSilence}
)

type reachRequest struct {
	Group uint64 `json:"group"`
}

// jobVersion says which jobs a node can run. A node of 0.7.0 has 1.
const jobVersion = 2

// reach says how far back a node can replay a group.
type reach struct {
	Has     bool   `json:"has"`
	Index   uint64 `json:"index"`
	Version int    `json:"version,omitempty"` // the node's jobVersion
}

func (s *Service) reach(q reachRequest) reach {
	r, has := s.o.Groups.Local(q.Group)
	if !has || s.o.Window() == 0 || r.Raft() == nil {
		return reach{}
	}
	index, ok := s.o.Groups.Node().HistoryReach(q.Group)
	if !ok {
		index, _ = r.State.Durable()
	}
	return reach{true, index, jobVersion}
}

type pollRequest struct {
	ID     uint64 `json:"id"`
	Job    []byte `json:"job,omitempty"` // in the first request
	Offset uint64 `json:"offset"`        // the bytes of the report that have arrived
	End    bool   `json:"end,omitempty"`
}

type polled struct {
	Percent int64  `json:"percent"`
	Chunk   []byte `json:"chunk,omitempty"`
	Done    bool   `json:"done,omitempty"`
	Error   string `json:"error,omitempty"`
}

// worker is a job that this node runs.
type worker struct {
	id      uint64
	cancel  context.CancelFunc
	silence *time.Timer
	percent atomic.Int64
	done    chan struct{} // closed when report and err are set
	report  bytes.Buffer
	err     error
}

// runAt runs a job on a node, and waits for its report.
func (s *Service) runAt(ctx context.Context, node uint64, j *job, progress func(string)) (*report, error) {
	var sent, received bytes.Buffer
	if err := gob.NewEncoder(&sent).Encode(j); err != nil {
		return nil, err
	}
	peers := s.o.Groups.Peers()
	q := pollRequest{ID: rand.Uint64(), Job: sent.Bytes()}
	defer func() {
		brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), pollWait)
		defer cancel()
		_, _ = pollMethod.Call(brief, peers, node, pollRequest{ID: q.ID, End: true}) // otherwise the silence ends the job
	}()
	for ; ctx.Err() == nil; q = (pollRequest{ID: q.ID, Offset: uint64(received.Len())}) {
		answer, err := pollMethod.Call(ctx, peers, node, q)
		received.Write(answer.Chunk)
		switch {
		case err != nil:
			return nil, err
		case answer.Error != "":
			return nil, errors.New(answer.Error)
		case answer.Done:
			r := &report{}
			return r, gob.NewDecoder(&received).Decode(r)
		case progress != nil:
			progress(fmt.Sprintf("replaying group %d on node %d: %d%%", j.Group, node, answer.Percent))
		}
	}
	return nil, ctx.Err()
}

func (s *Service) poll(from uint64, q pollRequest) (polled, error) {
	w := s.workerFor(from, q)
	if w == nil {
		return polled{Error: "the search was interrupted"}, nil
	}
	if q.End {
		w.cancel()
		return polled{}, nil
	}
	w.silence.Reset(pollSilence)
	select {
	case <-w.done:
	case <-time.After(pollWait):
		return polled{Percent: w.percent.Load()}, nil
	}
	if w.err != nil {
		return polled{Error: w.err.Error()}, nil
	}
	rest := w.report.Bytes()[min(q.Offset, uint64(w.report.Len())):]
	return polled{Percent: 100, Chunk: rest[:min(len(rest), chunkBytes)], Done: len(rest) <= chunkBytes}, nil
}

// workerFor returns the job that a request names, or nil. A new job replaces the earlier one of the
// same node.
func (s *Service) workerFor(from uint64, q pollRequest) *worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch old := s.workers[from]; {
	case old != nil && old.id == q.ID:
		return old
	case q.Job == nil || s.workers == nil:
		return nil
	case old != nil:
		old.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &worker{id: q.ID, cancel: cancel, silence: time.AfterFunc(pollSilence, cancel), done: make(chan struct{})}
	s.workers[from] = w
	s.running.Go(func() {
		w.err = panics.Try(s.o.Logger, panics.Request, func() error { return s.work(ctx, w, q.Job) })
		close(w.done)
		<-ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.workers[from] == w {
			delete(s.workers, from)
		}
	})
	return w
}

func (s *Service) work(ctx context.Context, w *worker, encoded []byte) error {
	var j job
	if err := gob.NewDecoder(bytes.NewReader(encoded)).Decode(&j); err != nil {
		return err
	}
	r, err := s.runLocal(ctx, &j, &w.percent)
	if err != nil {
		return err
	}
	return gob.NewEncoder(&w.report).Encode(r)
}

// Close cancels this node's replays and waits for them. Call it before the store is closed.
func (s *Service) Close() error {
	s.mu.Lock()
	for _, w := range s.workers {
		w.cancel()
	}
	s.workers = nil
	s.mu.Unlock()
	s.running.Wait()
	return nil
}
