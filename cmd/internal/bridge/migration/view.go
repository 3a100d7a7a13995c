package migration

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// strandedAfter is how long messages must be out of their consumers' reach to count as stranded.
	strandedAfter     = 15 * time.Second
	remainderInterval = 5 * time.Second
	// A status has at most rowsMax queues, and linesMax lines in each of its lists.
	rowsMax  = 1000
	linesMax = 100
)

// view builds a pair's status.
type view struct {
	*pair
	reviewer      *reviewer
	strandedSince map[string]time.Time // by queue
	progress      atomic.Pointer[progress]
}

type progress struct {
	Remainder
	settled bool
}

func newView(p *pair) *view {
	v := &view{pair: p, reviewer: newReviewer(p)}
	v.progress.Store(&progress{})
	if p.o.Mode != api.MigrationTry && p.o.ListRemainder {
		v.progress.Store(&progress{Remainder: Remainder{Pending: []string{"its state is not known yet"}}})
		p.spawn(v.watchRemainder)
	}
	return v
}

func (v *view) watchRemainder() {
	at := there
	if v.emptied() == here {
		at = here
	}
	left, forwarded, finishing := v.ends[at], &v.moved[at.other()], v.emptied() != neither
	for calmSince, before := time.Now(), forwarded.Load(); v.ctx.Err() == nil; {
		begun := time.Now()
		r := left.remainder(v.ctx, v.at[at].probe, finishing, v.obstacle)
		r.addBridges(v.ctx, left)
		if now := forwarded.Load(); len(r.Pending) > 0 || now != before { // a publisher may connect only between two listings
			calmSince, before = time.Now(), now
		}
		v.progress.Store(&progress{r, finishing && begun.Sub(calmSince) >= CalmFor})
		task.Sleep(v.ctx, max(remainderInterval, surveyRest*time.Since(begun)))
	}
}

func (v *view) update(s *survey, m *mirror) api.Migration {
	status := v.status(bridge.Running, "")
	if s.err != nil {
		status = v.status(bridge.Retrying, s.err.Error())
	} else if refusal, _ := v.notes.about(queueName(v.prefix + tap.name)); refusal != "" {
		status = v.status(bridge.Retrying, refusal)
	} else if obstacle := v.routeStatus(tap).obstacle; obstacle != "" {
		status = v.status(bridge.Waiting, obstacle)
	}
	rows := v.rows(s)
	status.Queues = slices.Clone(rows[:min(len(rows), rowsMax)])
	status.QueuesUnlisted = len(rows) - len(status.Queues)
	if v.o.Mode != api.MigrationTry {
		status.Notes = v.overlapWarnings(s)
	}
	status.Notes = append(status.Notes, v.notes.list(s.begun)...)
	progress := v.progress.Load()
	status.Remaining = slices.Clone(progress.Pending)
	status.Stuck = slices.Clone(progress.Stuck)
	status.Settled = progress.settled
	v.reviewer.addTo(&status, s, m)
	status.Settled = status.Settled && !status.Checking && len(status.Remaining) == 0
	for _, lines := range status.Lists() {
		*lines = shortened(*lines)
	}
	return status
}

func shortened(lines []string) []string {
	if len(lines) <= linesMax {
		return lines
	}
	return append(lines[:linesMax:linesMax], fmt.Sprintf("and %d more", len(lines)-linesMax))
}

func (v *view) rows(s *survey) (rows []api.MigratingQueue) {
	strandedSince := map[string]time.Time{}
	for name := range s.selected {
		row := v.row(s, name)
		if row.ReadyThere+row.ConsumersThere+row.ReadyHere+row.ConsumersHere == 0 {
			continue
		}
		if row.Stranded > 0 {
			strandedSince[name] = cmp.Or(v.strandedSince[name], s.begun)
			if s.begun.Sub(strandedSince[name]) < strandedAfter {
				row.Stranded = 0
			}
		}
		rows = append(rows, row)
	}
	v.strandedSince = strandedSince
	slices.SortFunc(rows, func(a, b api.MigratingQueue) int {
		return cmp.Or(cmp.Compare(b.Stranded, a.Stranded), cmp.Compare(b.Towards, a.Towards), cmp.Compare(a.Name, b.Name))
	})
	return rows
}

func (v *view) row(s *survey, name string) api.MigratingQueue {
	r := v.queueStatus(s, name)
	row := api.MigratingQueue{
		Name: name, Towards: r.towards.String(),
		ReadyThere: r.halves[there].ready, ConsumersThere: r.halves[there].consumers,
		ReadyHere: r.halves[here].ready, ConsumersHere: r.halves[here].consumers,
	}
	if v.o.Mode == api.MigrationTry {
		return row
	}
	unwatched, _ := v.notes.about(routeID{name, neither})
	row.Obstacle = cmp.Or(v.obstacle(name), r.obstacle, unwatched)
	for _, at := range sides {
		switch h, awaited := r.halves[at], r.halves[at.other()].consumers > 0; {
		case h.ready == 0 || h.consumers > 0:
		case bridge.IsSetAside(name):
			row.Obstacle = "a bridge could not deliver them: see their header x-set-aside-reason"
			row.Stranded += h.ready
		case awaited && row.Obstacle != "":
			row.Stranded += h.ready
		case s.deletedAt(at.other(), name):
			row.Stranded += h.ready
		case !awaited && r.received[at] && v.emptied() == neither:
			row.Obstacle = "they were forwarded to " + v.ends[at].Name + " for a consumer that has left"
			row.Stranded += h.ready
		}
	}
	return row
}

// queueStatus returns the status of a queue's route, with the counts of the listings if it has no better ones.
func (v *view) queueStatus(s *survey, name string) routeStatus {
	r := v.routeStatus(routeID{name, neither})
	for _, at := range sides {
		q := s.at[at].queues[name]
		if q == nil || (r.counted && !q.private()) {
			continue
		}
		r.halves[at] = half{true, q.Ready, *cmp.Or(q.Consumers, new(0))}
		if q.Type == "stream" {
			r.obstacle = "streams are not forwarded"
		}
		if proxy := v.routeStatus(routeID{name, at}); proxy.counted {
			r.towards = proxy.towards
			r.obstacle = proxy.obstacle
			r.halves[at.other()].ready += proxy.halves[at.other()].ready
		}
	}
	return r
}
