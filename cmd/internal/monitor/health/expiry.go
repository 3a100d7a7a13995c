package health

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// shortTTLLasts is how long a queue is reported after a message has expired too soon for a pull.
const shortTTLLasts = 10 * time.Minute

// shortTTLs reports the queues whose messages expire before they can reach the consumers of another
// fragment. A standby only replays its primary's expiries.
func shortTTLs(f *Facts) (found []api.Problem) {
	for _, x := range f.ShortExpiries {
		if f.Standby || f.Now.After(time.UnixMilli(x.At).Add(shortTTLLasts)) {
			continue
		}
		queue := fmt.Sprintf("queue '%s' in vhost '%s'", x.Queue, x.Vhost)
		found = append(found, api.Problem{
			ID: api.ProblemShortTTL, Severity: api.Warning, Vhost: x.Vhost, About: queue,
			What: "Messages of " + queue + " expire before they can reach a consumer in another fragment",
			Why: "Their TTL, from x-message-ttl, a policy or their expiration, is less than a second. " +
				"A message can need that long to move to another fragment, even if a consumer there is idle.",
			Remedy: "Raise the TTL to a second or more, or use the queue in a vhost without fragments.",
		})
	}
	return found
}
