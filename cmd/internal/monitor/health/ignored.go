package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// ignoredArguments reports the queues and exchanges that ask for something that the broker does
// not do. A standby has only its primary's objects.
func ignoredArguments(f *Facts) (found []api.Problem) {
	if f.Standby {
		return nil
	}
	for _, x := range f.Ignored {
		found = append(found, api.Problem{
			ID: api.ProblemIgnored, Severity: api.Warning, Vhost: x.Vhost, About: x.Object,
			What:   fmt.Sprintf("The %s of %s has no effect", x.What, x.Object),
			Why:    "It is ignored, because " + x.Why + ".",
			Remedy: "Correct the application or the policy. To change an argument, delete the object and declare it again.",
		})
	}
	return found
}
