package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

const (
	// backlogEnough is the number of ready messages in a destination queue above which the transfer to
	// it pauses.
	backlogEnough = 1000
	// pollsPerReport is the number of polls between two progress lines, and between retries of a
	// queue.
	pollsPerReport = 5
)

// Follow moves the messages of a RabbitMQ's queues into the queues of the same names here.
type Follow struct {
	Brokers *bridge.Follower
	Here    Get
	Put     func(path string, body any) error // sends a PUT request to this cluster's admin API
	There   Get                               // queries RabbitMQ's API; needed only with Finish
	// Finish moves the messages of all queues, also those without a consumer here, and ends once
	// RabbitMQ has been empty and without clients for Calm.
	Finish     bool
	Poll, Calm time.Duration
	Note       func(text string) // receives progress lines; called from several goroutines

	moved     atomic.Int64
	followers map[string]*bridge.Follower // by RabbitMQ's vhost
	vhosts    map[string]bool             // the vhosts of this cluster

	mu      sync.Mutex
	here    map[queueID]localQueue
	drawing map[queueID]bool      // RabbitMQ's queues whose messages are being moved
	resting map[queueID]time.Time // queues that failed, and the time of their next attempt
}

type queueID struct{ Vhost, Name string }

func (q queueID) String() string { return "queue " + called(q.Name, q.Vhost) }

type localQueue struct {
	queueID
	Type      string
	Exclusive bool
	Consumers int
	Ready     int `json:"messages_ready"`
}

// Moved returns the number of messages that this cluster has confirmed.
func (f *Follow) Moved() int64 { return f.moved.Load() }

// Run moves messages until ctx ends. With Finish, it returns nil only when RabbitMQ is empty and
// has no clients, and a Leftovers error if messages remain that it cannot move.
func (f *Follow) Run(ctx context.Context) error {
	f.followers = map[string]*bridge.Follower{}
	f.drawing = map[queueID]bool{}
	f.resting = map[queueID]time.Time{}
	defer func() {
		for _, follower := range f.followers {
			follower.Close()
		}
	}()
	if f.Finish {
		if err := f.requireAdministrator(); err != nil {
			return err
		}
	}
	for {
		if err := f.drawUntilCalm(ctx); err != nil {
			return err
		}
		// The migration's consumers have closed, so RabbitMQ has requeued their unacknowledged messages.
		// Check once more that its queues are empty.
		switch s := f.survey(ctx); {
		case len(s.pending) > 0:
		case len(s.stuck) > 0:
			return Leftovers(s.stuck)
		default:
			return nil
		}
	}
}

// drawUntilCalm moves messages, and returns nil once nothing has been pending at RabbitMQ for
// f.Calm.
func (f *Follow) drawUntilCalm(ctx context.Context) error {
	var draws sync.WaitGroup
	defer draws.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	tick := time.NewTicker(f.Poll)
	defer tick.Stop()
	for poll, calmSince := 0, time.Now(); ; poll++ {
		if err := f.refresh(); err != nil {
			return err
		}
		wanted, state := f.consumed(), ""
		if f.Finish && poll%pollsPerReport == 0 {
			s := f.survey(ctx)
			if wanted, state = s.movable, s.String(); len(s.pending) > 0 {
				calmSince = time.Now()
			} else if time.Since(calmSince) >= f.Calm {
				return nil
			}
		}
		for _, q := range wanted {
			if follower := f.follower(q.Vhost); f.claim(q) {
				target := queueID{f.targetOf(q.Vhost), q.Name}
				draws.Go(func() { f.draw(ctx, follower, q, target) })
			}
		}
		if poll%pollsPerReport == 0 {
			f.Note(fmt.Sprintf("%d messages moved. %s", f.Moved(), state))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// refresh reads this cluster's vhosts and queues.
func (f *Follow) refresh() error {
	var vhosts []struct{ Name string }
	var queues []localQueue
	if err := errors.Join(into(f.Here, "/api/vhosts?columns=name", &vhosts),
		into(f.Here, "/api/queues?columns=vhost,name,type,exclusive,consumers,messages_ready", &queues)); err != nil {
		return err
	}
	f.vhosts = map[string]bool{}
	for _, v := range vhosts {
		f.vhosts[v.Name] = true
	}
	here := map[queueID]localQueue{}
	for _, q := range queues {
		here[q.queueID] = q
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.here = here
	return nil
}

// only returns the one vhost of RabbitMQ that the URIs select, or "" for all of them.
func (f *Follow) only() string {
	from, to := f.Brokers.Vhosts()
	if from == "" && to != "" {
		return "/"
	}
	return from
}

// targetOf returns the vhost of this cluster that receives the messages of a RabbitMQ vhost, or ""
// if the URIs exclude that vhost from the migration.
func (f *Follow) targetOf(vhost string) string {
	switch _, to := f.Brokers.Vhosts(); {
	case f.only() == "":
		return vhost
	case f.only() != vhost:
		return ""
	case to == "" && f.vhosts[vhost]:
		return vhost
	default:
		return cmp.Or(to, "/")
	}
}

func (f *Follow) follower(vhost string) *bridge.Follower {
	if f.followers[vhost] == nil {
		follower := f.Brokers.Between(vhost, f.targetOf(vhost))
		follower.Note = func(name, text string) { f.Note(fmt.Sprintf("%s: %s", queueID{vhost, name}, text)) }
		f.followers[vhost] = follower
	}
	return f.followers[vhost]
}

// consumed returns RabbitMQ's names of the queues that have consumers here.
func (f *Follow) consumed() (list []queueID) {
	for _, q := range f.here {
		if vhost := cmp.Or(f.only(), q.Vhost); q.Consumers > 0 && q.Type != "stream" && !q.Exclusive && f.targetOf(vhost) == q.Vhost {
			list = append(list, queueID{vhost, q.Name})
		}
	}
	return list
}

// claim reserves a queue for the caller to move its messages. It returns false if they are already
// being moved, or if the queue is waiting for a retry.
func (f *Follow) claim(q queueID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.drawing[q] || time.Now().Before(f.resting[q]) {
		return false
	}
	f.drawing[q] = true
	return true
}

func (f *Follow) draw(ctx context.Context, follower *bridge.Follower, q, target queueID) {
	err := follower.Draw(ctx, q.Name, func() bridge.Mood { return f.mood(target) }, func() { f.moved.Add(1) })
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.drawing, q)
	switch pause := pollsPerReport * f.Poll; {
	case ctx.Err() != nil, err == nil:
	case bridge.Missing(err) && !f.Finish: // the queue exists only here
		f.resting[q] = time.Now().Add(f.Calm)
	default:
		f.resting[q] = time.Now().Add(pause)
		f.Note(fmt.Sprintf("%s: %v", q, err))
	}
}

func (f *Follow) mood(target queueID) bridge.Mood {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch q := f.here[target]; {
	case f.Finish:
		return bridge.Draw
	case q.Consumers == 0:
		return bridge.Leave
	case q.Ready > backlogEnough:
		return bridge.Wait
	}
	return bridge.Draw
}

// prepare makes sure that a queue here can take the messages of one of RabbitMQ's.
func (f *Follow) prepare(q *remoteQueue, vhost string) error {
	if local, exists := f.here[queueID{vhost, q.Name}]; exists {
		if local.Exclusive {
			return errors.New("the queue with the same name here is exclusive")
		}
		return nil
	}
	if !f.vhosts[vhost] {
		if err := f.Put("/api/vhosts/"+url.PathEscape(vhost), struct{}{}); err != nil {
			return fmt.Errorf("its vhost cannot be created here: %w", err)
		}
		f.vhosts[vhost] = true
	}
	body := map[string]any{
		"durable":     q.Durable,
		"auto_delete": q.AutoDelete,
		"arguments":   json.RawMessage(cmp.Or(string(q.Arguments), "{}")),
	}
	if err := f.Put("/api/queues/"+url.PathEscape(vhost)+"/"+url.PathEscape(q.Name), body); err != nil {
		return fmt.Errorf("it cannot be declared here: %w", err)
	}
	f.Note(fmt.Sprintf("%s was missing here and is declared; import RabbitMQ's definitions again for its bindings and policies", q.queueID))
	return nil
}
