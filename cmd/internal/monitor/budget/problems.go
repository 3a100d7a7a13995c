package budget

import (
	"context"
	"fmt"
	"maps"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// nearShare makes a vhost a problem once it may add less than this part of what it stores.
const nearShare = 9

// Problems returns the vhosts that are near their limit or share, in the groups that this node leads.
func (s *Service) Problems() []api.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problems
}

func (s *Service) findProblems(context.Context) error {
	s.mu.Lock()
	uses := maps.Clone(s.uses)
	s.mu.Unlock()
	var found []api.Problem
	for vhost, u := range uses {
		left, reason := u.headroom()
		if home, _ := s.o.Home(vhost); left > u.bytes/nearShare || !s.o.Groups.Leads(home.Group) || s.o.Groups.IsStandby() {
			continue
		}
		stored := units.FormatSize(u.bytes)
		p := api.Problem{
			ID: api.ProblemVhostFull, Severity: api.Warning, Vhost: vhost, About: "vhost " + vhost,
			What: fmt.Sprintf("The vhost %q is nearly full", vhost),
			Why:  fmt.Sprintf("It stores %s. After another %s, its publishers wait, because %s.", stored, units.FormatSize(left), reason),
			Remedy: "Consume or remove its messages. To allow it more, add disk or memory, or raise its limit: understudy vhosts limits set " +
				safetext.ShellWord(vhost) + " max-bytes SIZE",
		}
		if left <= 0 {
			p.What = fmt.Sprintf("The vhost %q is full", vhost)
			p.Why = fmt.Sprintf("It stores %s. Its publishers wait, because %s.", stored, reason)
		}
		if place, bytes := s.largestIn(vhost); bytes > 0 {
			p.Why += fmt.Sprintf(" The most, %s, is in %s.", units.FormatSize(int64(bytes)), place)
		}
		found = append(found, p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = found
	return task.AgainIf(len(found) > 0)
}

// largestIn returns the place that holds the most of a vhost's bytes, in its first group.
func (s *Service) largestIn(vhost string) (place string, bytes uint64) {
	consider := func(size uint64, format string, names ...any) {
		if size > bytes {
			place, bytes = fmt.Sprintf(format, names...), size
		}
	}
	home, _ := s.o.Home(vhost)
	s.o.Groups.TryView(home.Group, func(m *core.View) {
		v, _ := m.Vhost(vhost)
		parts := m.Stored(vhost)
		for _, x := range parts.AtExchange {
			consider(x.Bytes, "the delayed exchange %q", x.Name)
			parts.Waiting -= x.Bytes
		}
		consider(parts.Waiting, "retries, scheduled messages and dead letters that wait")
		consider(parts.Gathered, "open transactions and incomplete messages")
		consider(uint64(v.RetainedBytes), "retained messages")
	})
	var queues []core.QueueInfo
	for at := (core.Place{}); !at.Ended(); {
		if !s.o.Groups.TryView(home.Group, func(m *core.View) { queues = m.AppendQueues(queues[:0], vhost, &at, groups.Portion/4) }) {
			break
		}
		for i := range queues {
			if q := &queues[i]; q.Stream != nil {
				consider(q.ReadyBytes, "the stream %q", q.Name)
			} else {
				consider(q.ReadyBytes+q.UnacknowledgedBytes, "the queue %q", q.Name)
			}
		}
	}
	return place, bytes
}
