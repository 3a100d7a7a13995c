package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// inProcess ends the name of a shovel's or a federation link's connection to its own node.
const inProcess = " -> pipe"

// sessionConflicts reports the sessions that two clients compete for. A standby only replays its
// primary's conflicts.
func sessionConflicts(f *Facts) (found []api.Problem) {
	for _, c := range f.Conflicts {
		if f.Standby || f.Now.After(time.UnixMilli(c.Until)) {
			continue
		}
		if c.Holder == c.Rival && strings.HasSuffix(c.Holder, inProcess) { // a bridge has moved between nodes
			continue
		}
		id := "session id"
		remedy := "Give each connection its own x-session-id, or its own name if a policy names the session."
		if c.ClientID != "" {
			id = fmt.Sprintf("MQTT client id %.100q", c.ClientID)
			remedy = "Give each client its own client id."
		}
		user := fmt.Sprintf("user '%s' in vhost '%s'", c.User, c.Vhost)
		found = append(found, api.Problem{
			ID: api.ProblemSharedID, Severity: api.Warning, Vhost: c.Vhost, About: fmt.Sprintf("session %d of %s", c.Session, user),
			What: fmt.Sprintf("Two clients of %s use the same %s", user, id),
			Why: fmt.Sprintf("A session has one connection at a time. Connection '%s' has it, and connection '%s' was closed or refused.",
				c.Holder, c.Rival),
			Remedy: remedy,
		})
	}
	return found
}
