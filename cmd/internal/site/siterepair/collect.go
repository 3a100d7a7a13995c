package siterepair

import (
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// collectWait is how long a standby waits for an order at one node.
const collectWait = time.Second

// order is a primary's request. The zero value is none.
type order struct {
	ID      string  `json:"id,omitempty"`
	Request request `json:"request,omitzero"`
}

// result answers the previous order, if there was one.
type result struct {
	ID   string `json:"id,omitempty"`
	Page page   `json:"page,omitzero"`
}

// askStandby hands a request to the next standby that collects one.
func (s *Service) askStandby(ctx context.Context, q request) page {
	o, answered := order{rand.Text(), q}, make(chan page, 1)
	s.mu.Lock()
	s.awaited[o.ID] = answered
	s.mu.Unlock()
	defer s.complete(result{ID: o.ID})
	select {
	case s.orders <- o:
	case <-time.After(4 * collectWait):
		return page{}
	case <-ctx.Done():
	}
	select {
	case p := <-answered:
		return p
	case <-ctx.Done():
		return page{}
	}
}

// Waits reports whether this node has an open order. s may be nil.
func (s *Service) Waits() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.awaited) > 0
}

func (s *Service) complete(r result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if answered := s.awaited[r.ID]; answered != nil {
		delete(s.awaited, r.ID)
		answered <- r.Page
	}
}

func (s *Service) serveCollect(w http.ResponseWriter, r *http.Request) {
	var last result
	if err := wire.ReadJSON(r.Body, &last); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.complete(last)
	var next order
	select {
	case next = <-s.orders:
	case <-time.After(collectWait):
	case <-r.Context().Done():
	}
	wire.WriteJSON(w, http.StatusOK, next)
}

// Task makes the leader of a standby fill the orders of the primary's nodes.
func (s *Service) Task() task.Task {
	return task.Task{Name: "repairs of the primary", Interval: collectWait, Step: func(ctx context.Context) error {
		if !s.o.Groups.IsStandby() || !s.o.Groups.Leads(groups.System) {
			return nil
		}
		for _, n := range s.answering() {
			if n.Repairs {
				s.collect(ctx, n.Address)
			}
		}
		return nil
	}}
}

// collect fills a node's orders until it has none.
func (s *Service) collect(ctx context.Context, address string) {
	for last := s.fillNext(ctx, address, result{}); last.ID != ""; {
		last = s.fillNext(ctx, address, last)
	}
}

func (s *Service) fillNext(ctx context.Context, address string, last result) result {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	var next order
	if s.o.Call(ctx, address, pathCollect, last, &next) != nil || next.ID == "" {
		return result{}
	}
	return result{next.ID, s.read(ctx, next.Request)}
}
