package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

// How long the health status shows a limit as a problem after it was last reached.
const (
	limitLasts        = time.Hour
	ongoingLimitLasts = 10 * time.Second
	overrunLasts      = 65 * time.Minute // a held message is retried within an hour
)

// reached is a limit, and the vhost that has reached it. The vhost is "" for a limit that vhosts share.
type reached struct {
	*limits.Limit
	vhost string
}

// allLimits returns the limits that were reached, both on this node and in the state machines of
// its Raft groups.
func allLimits(f *Facts) map[reached]limits.Summary {
	all := map[reached]limits.Summary{}
	for l, s := range f.Limits {
		all[reached{l, s.Vhost}] = s
	}
	for _, w := range f.Work {
		for l, o := range map[*limits.Limit]core.Overrun{
			limits.PatternSteps: w.Limits.PatternSteps, limits.LikeSteps: w.Limits.LikeSteps,
			limits.Annotations: w.Limits.Annotations, limits.Traces: w.Limits.Traces,
			limits.SessionIDs: w.Limits.SessionIDs, limits.GroupIDs: w.Limits.GroupIDs, limits.ExchangeKeys: w.Limits.ExchangeKeys,
			limits.Bookmarks: w.Limits.Bookmarks,
			limits.InFlight:  w.Limits.InFlight, limits.Incarnations: w.Limits.Incarnations, limits.Retained: w.Limits.Retained,
			limits.UserRetained: w.Limits.UserRetained, limits.Wills: w.Limits.Wills, limits.ParkedSessions: w.Limits.ParkedSessions,
		} {
			if o.Count == 0 {
				continue
			}
			which := reached{l, o.Vhost}
			if l == limits.GroupIDs || l == limits.Traces {
				which.vhost = ""
			}
			s := all[which]
			if at := time.UnixMilli(o.Stamp); at.After(s.Last) {
				s.Last = at
				s.Subject = o.Text
			}
			s.Count += o.Count
			all[which] = s
		}
	}
	return all
}

// reachedLimits reports each limit that was reached recently. The findings name no node, so the
// cluster lists each limit once.
func reachedLimits(f *Facts) (found []api.Problem) {
	for l, s := range allLimits(f) {
		lasts := limitLasts
		detail := fmt.Sprintf("Count on %s: %d, last at %s for %s.", f.name(), s.Count, s.Last.UTC().Format("15:04:05 UTC"), s.Subject)
		if l.Ongoing {
			lasts, detail = ongoingLimitLasts, fmt.Sprintf("On %s: %s.", f.name(), s.Subject)
		}
		if f.Now.Sub(s.Last) > lasts {
			continue
		}
		name := strings.ReplaceAll(l.Name, "`", "")
		found = append(found, api.Problem{
			ID: api.ProblemLimitReached, Severity: api.Warning, Vhost: l.vhost, About: name,
			What: fmt.Sprintf("A limit was reached: %s (%s)", name, l.Value), Why: l.Effect + " " + detail, Remedy: l.Remedy,
		})
	}
	return found
}

// overruns reports dead letters and delayed messages that exceeded the work limit. No client
// receives an error for those.
func overruns(f *Facts) (found []api.Problem) {
	for group, w := range f.Work {
		for verb, o := range map[string]core.Overrun{"held back": w.Held, "dropped": w.Dropped} {
			if o.Count == 0 || f.Now.Sub(time.UnixMilli(o.Stamp)) > overrunLasts {
				continue
			}
			found = append(found, api.Problem{
				ID: api.ProblemWorkLimit, Severity: api.Warning, Vhost: o.Vhost, About: fmt.Sprintf("group %d, %s", group, verb),
				What:   fmt.Sprintf("Messages were %s at the work limit in group %d, %d times", verb, group, o.Count),
				Why:    "The last time, " + o.Text + ".",
				Remedy: "Simplify the bindings of that exchange. Held messages are then delivered automatically.",
			})
		}
	}
	return found
}
