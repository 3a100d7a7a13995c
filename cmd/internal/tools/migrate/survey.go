package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// Leftovers lists the messages that are still at RabbitMQ and cannot be moved, each with its
// remedy.
type Leftovers []string

func (r Leftovers) Error() string {
	return "RabbitMQ is not empty, so do not stop it yet: " + strings.Join(r, "; ")
}

// survey holds the work that is left before RabbitMQ can be stopped.
type survey struct {
	movable []queueID // queues with messages that can move
	pending []string  // reasons to wait, which include everything unknown
	stuck   []string  // messages that waiting will not move
}

func (s *survey) String() string {
	if len(s.pending)+len(s.stuck) == 0 {
		return "RabbitMQ is empty; waiting to see that it stays so."
	}
	return "At RabbitMQ: " + strings.Join(slices.Concat(s.pending, s.stuck), "; ") + "."
}

type remoteQueue struct {
	queueID
	Type, State string
	Durable     bool
	AutoDelete  bool `json:"auto_delete"`
	Exclusive   bool
	Arguments   json.RawMessage
	Messages    int // includes unacknowledged messages; may be some seconds out of date
}

// requireAdministrator checks that RabbitMQ's listings will be complete.
func (f *Follow) requireAdministrator() error {
	var me api.Whoami
	if err := into(f.There, "/api/whoami", &me); err != nil {
		return fmt.Errorf("--finish needs RabbitMQ's management API (--from-admin): %w", err)
	}
	if !slices.Contains(me.Tags, "administrator") {
		return fmt.Errorf("user '%s' is not a RabbitMQ administrator, and may not see all queues and clients: use an administrator in --from", me.Name)
	}
	return nil
}

// survey asks RabbitMQ for all its queues, delayed messages, clients and nodes.
func (f *Follow) survey(ctx context.Context) *survey {
	var (
		queues      []remoteQueue
		connections []connection
		exchanges   []struct {
			Vhost, Name string
			Delayed     int `json:"messages_delayed"`
		}
		nodes []struct {
			Name    string
			Running bool
		}
	)
	s := &survey{}
	// List the clients before the queues. If a client publishes and disconnects between the two
	// requests, its messages are then still counted.
	if err := errors.Join(into(f.There, "/api/connections", &connections), into(f.There, "/api/nodes", &nodes),
		into(f.There, "/api/exchanges", &exchanges), into(f.There, "/api/queues?enable_queue_totals=true", &queues)); err != nil {
		s.pending = append(s.pending, fmt.Sprintf("its state is unknown (--from-admin): %v", err))
		return s
	}
	for _, c := range connections {
		if c.Properties.Title != bridge.FollowTitle {
			s.pending = append(s.pending, c.describe()+" is connected")
		}
	}
	for _, n := range nodes {
		if !n.Running {
			s.pending = append(s.pending, "node "+n.Name+" is down, and may hold messages")
		}
	}
	for _, x := range exchanges {
		if x.Delayed > 0 {
			s.pending = append(s.pending,
				fmt.Sprintf("exchange %s still delays %s", called(x.Name, x.Vhost), plural(uint64(x.Delayed), "message")))
		}
	}
	for i := range queues {
		f.surveyQueue(ctx, s, &queues[i])
	}
	return s
}

func (f *Follow) surveyQueue(ctx context.Context, s *survey, q *remoteQueue) {
	if q.Exclusive || slices.Contains([]string{"down", "crashed", "stopped", "minority"}, q.State) {
		s.pending = append(s.pending, fmt.Sprintf("%s is exclusive to a client, or unavailable", q.queueID))
		return
	}
	ready, _, err := f.follower(q.Vhost).Left(ctx, q.Name)
	if bridge.Refused(err) {
		s.stuck = append(s.stuck, fmt.Sprintf("%s cannot be read (%v): give the user of --from permissions there", q.queueID, err))
		return
	} else if err != nil {
		s.pending = append(s.pending, fmt.Sprintf("%s cannot be counted: %v", q.queueID, err))
		return
	}
	count := max(ready, q.Messages)
	if count == 0 {
		return
	}
	has := fmt.Sprintf("%s has %s", q.queueID, plural(uint64(count), "message"))
	switch target := f.targetOf(q.Vhost); {
	case q.Type == "stream":
		s.stuck = append(s.stuck, has+" and is a stream, which is not migrated: delete it once its readers have finished")
	case strings.HasSuffix(q.Name, ".set-aside"):
		s.stuck = append(s.stuck, has+" that this cluster refused: see their header x-set-aside-reason, then purge the queue")
	case target == "":
		s.stuck = append(s.stuck, has+", and the URIs select another vhost: name no vhost in --from and --to")
	default:
		if err := f.prepare(q, target); err != nil {
			s.stuck = append(s.stuck, fmt.Sprintf("%s, and %v", has, err))
			return
		}
		s.pending = append(s.pending, has)
		s.movable = append(s.movable, q.queueID)
	}
}

func (c *connection) describe() string {
	text := fmt.Sprintf("%s of user '%s'", c.Name, c.User)
	if title, _ := c.Properties.Title.(string); title != "" {
		text += " (" + title + ")"
	}
	if strings.HasPrefix(c.Protocol, "Direct ") {
		text += ", a shovel or federation link that must be deleted there,"
	}
	return text
}
