package management

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

// How long a limit is a problem after it was last reported.
const (
	limitLasts        = time.Hour
	ongoingLimitLasts = 10 * time.Second
)

// allLimits adds the counters of the groups' machines to the node's tally.
func allLimits(v *view) map[*limits.Limit]limits.Summary {
	all := v.limits.Reached()
	for _, w := range v.work {
		for l, o := range map[*limits.Limit]core.Overrun{
			limits.PatternSteps: w.Limits.PatternSteps, limits.LikeSteps: w.Limits.LikeSteps,
			limits.Annotations: w.Limits.Annotations, limits.Cascades: w.Limits.Cascades, limits.Traces: w.Limits.Traces,
			limits.SessionIDs: w.Limits.SessionIDs, limits.GroupIDs: w.Limits.GroupIDs,
		} {
			if o.Count == 0 {
				continue
			}
			s := all[l]
			if at := time.UnixMilli(o.Stamp); at.After(s.Last) {
				s.Last, s.Subject = at, o.Text
			}
			s.Count += o.Count
			all[l] = s
		}
	}
	return all
}

// reachedLimits reports each limit that was reached recently. The problems name no node, so the
// cluster lists each limit once.
func reachedLimits(v *view) (list []api.Problem) {
	for l, s := range allLimits(v) {
		lasts := limitLasts
		detail := fmt.Sprintf("Count on %s: %d, last at %s for %s.", v.node, s.Count, s.Last.UTC().Format("15:04:05 UTC"), s.Subject)
		if l.Ongoing {
			lasts, detail = ongoingLimitLasts, fmt.Sprintf("On %s: %s.", v.node, s.Subject)
		}
		if v.now.Sub(s.Last) > lasts {
			continue
		}
		name := strings.ReplaceAll(l.Name, "`", "")
		list = append(list, api.Problem{
			ID: api.ProblemLimitReached, Severity: api.Warning, About: name,
			What: fmt.Sprintf("A limit was reached: %s (%s)", name, l.Value), Why: l.Effect + " " + detail, Remedy: l.Remedy,
		})
	}
	return list
}
