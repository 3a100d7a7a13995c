package migration

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// Remainder is the work that is left before a vhost of a broker can be given up.
type Remainder struct {
	Pending []string // reasons to wait, which include everything unknown
	Stuck   []string // messages that waiting will not move, each with its remedy
}

// Remainder lists the vhost's clients and messages. obstacle returns the reason why a queue is not
// forwarded, or "". With exact, a vhost that the statistics show as empty has its queues counted too.
func (e End) Remainder(ctx context.Context, exact bool, obstacle func(queue string) string) Remainder {
	control := e.Broker.Control()
	defer control.Close()
	return e.remainder(ctx, control, exact, obstacle)
}

func (e End) remainder(ctx context.Context, control *bridge.Control, exact bool, obstacle func(queue string) string) (r Remainder) {
	// List the clients before the queues. If a client publishes and disconnects between the two
	// requests, its messages are then still counted.
	clients, err := e.clients(ctx, control)
	for _, client := range clients {
		r.Pending = append(r.Pending, client.String()+" is connected")
	}
	if err == nil {
		err = r.addHoldings(ctx, e, control, exact, obstacle)
	}
	if err != nil {
		return Remainder{Pending: []string{fmt.Sprintf("its state is unknown (--from-admin, with an administrator in --from): %v", err)}}
	}
	return r
}

// addHoldings lists the nodes, exchanges and queues that have messages, or may have some.
func (r *Remainder) addHoldings(ctx context.Context, e End, control *bridge.Control, exact bool, obstacle func(queue string) string) error {
	var (
		exchanges []exchange
		queues    []queue
		nodes     []struct {
			Name    string
			Running bool
		}
	)
	c := e.Catalog
	if err := c.read(ctx, Nodes, &nodes); err != nil {
		return err
	}
	if err := c.read(ctx, Exchanges, &exchanges); err != nil {
		return err
	}
	if err := c.read(ctx, Queues, &queues); err != nil {
		return err
	}
	for _, n := range nodes {
		if !n.Running {
			r.Pending = append(r.Pending, "node "+n.Name+" is down, and may hold messages")
		}
	}
	for _, x := range exchanges {
		if x.Delayed > 0 {
			r.Pending = append(r.Pending, fmt.Sprintf("exchange %s still delays %s (on the way back, see: understudy migrate return delayed)",
				e.called(x.Name), messages(x.Delayed)))
		}
	}
	for _, q := range queues {
		switch name := "queue " + e.called(q.Name); {
		case strings.HasPrefix(q.Name, OwnPrefix):
			if q.Messages > 0 {
				r.Pending = append(r.Pending, name+" has "+messages(q.Messages)+" for a client of the other broker")
			}
		case q.Exclusive || q.unavailable():
			r.Pending = append(r.Pending, name+" is exclusive to a client, or unavailable")
		case !exact || len(r.Pending) > 0 || r.count(ctx, control, name, &q):
			r.addMessages(name, &q, obstacle(q.Name))
		}
	}
	return nil
}

// unavailable reports whether the queue's length is unknown. RabbitMQ 3 lists a quorum queue that has had no
// leader since its restart without a state, and answers a passive declare with 0 messages.
func (q *queue) unavailable() bool {
	return (q.Type == "quorum" && q.State == "") || slices.Contains([]string{"down", "crashed", "stopped", "minority"}, q.State)
}

// addBridges lists the shovels and federation upstreams that would end with the broker.
func (r *Remainder) addBridges(ctx context.Context, e End) {
	var parameters []struct{ Vhost, Component, Name string }
	if err := e.Catalog.read(ctx, Parameters, &parameters); err != nil {
		r.Pending = append(r.Pending, fmt.Sprintf("its shovels are unknown: %v", err))
	}
	for _, p := range parameters {
		if p.Vhost == e.Broker.Vhost() && (p.Component == bridge.ComponentShovel || p.Component == bridge.ComponentUpstream) {
			r.Stuck = append(r.Stuck, fmt.Sprintf("%s %s has not moved: see understudy migrate bridges", p.Component, e.called(p.Name)))
		}
	}
}

func (e End) called(name string) string {
	return fmt.Sprintf("'%s' in vhost '%s'", name, e.Broker.Vhost())
}

// count corrects the length of a queue, and reports whether it could.
func (r *Remainder) count(ctx context.Context, control *bridge.Control, name string, q *queue) bool {
	ready, _, err := control.Count(ctx, q.Name)
	switch {
	case bridge.Refused(err):
		r.Stuck = append(r.Stuck, fmt.Sprintf("%s cannot be read (%v): give the user of --from permissions there", name, err))
	case err != nil:
		r.Pending = append(r.Pending, fmt.Sprintf("%s cannot be counted: %v", name, err))
	}
	q.Messages = max(q.Messages, ready)
	return err == nil
}

func (r *Remainder) addMessages(name string, q *queue, obstacle string) {
	switch has := name + " has " + messages(q.Messages); {
	case q.Messages == 0:
	case q.Type == "stream":
		r.Stuck = append(r.Stuck, has+" and is a stream, which is not migrated: delete it once its readers have finished")
	case bridge.IsSetAside(q.Name):
		r.Stuck = append(r.Stuck, has+" that the other broker refused: see their header x-set-aside-reason, then purge the queue")
	case strings.HasPrefix(q.Name, DelayedPrefix):
		r.Pending = append(r.Pending, has+" whose delay has not ended")
	case q.private() || isPlumbing(q.Name):
		r.Stuck = append(r.Stuck, has+", and its name is reserved: consume them there, or delete the queue")
	case obstacle != "":
		r.Stuck = append(r.Stuck, has+", and "+obstacle)
	default:
		r.Pending = append(r.Pending, has)
	}
}

func messages(n int) string {
	if n == 1 {
		return "1 message"
	}
	return fmt.Sprintf("%d messages", n)
}
