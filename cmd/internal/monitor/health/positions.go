package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// overtakenPositions reports the readers whose messages were deleted from their streams before they were read.
func overtakenPositions(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, p := range f.Overtaken {
		position := fmt.Sprintf("position '%s' of stream '%s' in vhost '%s'", p.Name, p.Stream, p.Vhost)
		found = append(found, api.Problem{
			ID: api.ProblemOvertaken, Severity: api.Warning, Vhost: p.Vhost, About: position,
			What: "The " + position + " has missed messages",
			Why:  fmt.Sprintf("Retention or a truncation has deleted messages before they were read. Their number is %d.", p.Missed),
			Remedy: fmt.Sprintf("Keep its reader running, or let the stream retain more. If nobody needs it, run: understudy positions delete %s %s",
				queueArguments(p.Vhost, p.Stream), safetext.ShellWord(p.Name)),
		})
	}
	return found
}
