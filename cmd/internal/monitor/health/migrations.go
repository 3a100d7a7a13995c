package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// strandedMessages reports each migration that keeps messages from their consumers.
func strandedMessages(f *Facts) (found []api.Problem) {
	for _, s := range f.Bridges {
		if s.Migration == nil {
			continue
		}
		total := 0
		for _, q := range s.Migration.Queues {
			total += q.Stranded
		}
		if total == 0 {
			continue
		}
		worst := s.Migration.Queues[0]
		found = append(found, api.Problem{
			ID: api.ProblemStranded, Severity: api.Warning, Node: f.name(), Vhost: s.Vhost, About: "migration " + s.Vhost,
			What:   fmt.Sprintf("The migration of vhost '%s' has messages that reach no consumer (%d)", s.Vhost, total),
			Why:    fmt.Sprintf("Queue '%s' has %d of them: %s.", worst.Name, worst.Stranded, worst.Obstacle),
			Remedy: "Remove the cause, or start a consumer at the broker that has the messages. See all queues with: understudy migrate status",
		})
	}
	return found
}

// migrationBlockers reports each migration that can make an application lose messages.
func migrationBlockers(f *Facts) (found []api.Problem) {
	for _, s := range f.Bridges {
		if s.Migration == nil || s.Migration.IsTrial() || len(s.Migration.Blockers) == 0 {
			continue
		}
		found = append(found, api.Problem{
			ID: api.ProblemMigrationHarms, Severity: api.Warning, Node: f.name(), Vhost: s.Vhost, About: "migration " + s.Vhost,
			What:   fmt.Sprintf("The migration of vhost '%s' has blockers (%d)", s.Vhost, len(s.Migration.Blockers)),
			Why:    "The first is: " + s.Migration.Blockers[0],
			Remedy: "Apply the remedies before you move an application. See all with: understudy migrate status",
		})
	}
	return found
}
