package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file repeats the check during a migration, and compares the definitions of both brokers.

const (
	// Reviews are reviewInterval apart, or finishingReviewInterval while a broker is being emptied.
	reviewInterval          = 30 * time.Second
	finishingReviewInterval = 10 * time.Second
	// differsAfter is how long the mirror may take to resolve a difference.
	differsAfter = 2 * orphanGrace
)

// Review is the result of `migrate check` for one vhost, with the whole definitions of both brokers.
type Review struct {
	There, Here          *api.Definitions
	Blockers, NotCarried []string
}

type reviewed struct {
	Review
	err    error
	access [2]agreed.Objects
}

// reviewer adds the reviews and the differences to a pair's status.
type reviewer struct {
	*pair
	latest atomic.Pointer[reviewed]
	since  map[agreed.Object]time.Time // when each difference was first seen
}

func newReviewer(p *pair) *reviewer {
	r := &reviewer{pair: p}
	if p.o.Review != nil {
		p.spawn(r.keepReviewing)
	}
	return r
}

func (r *reviewer) keepReviewing() {
	interval := reviewInterval
	if r.emptied() != neither {
		interval = finishingReviewInterval
	}
	for r.ctx.Err() == nil {
		begun, x := time.Now(), &reviewed{}
		ctx, cancel := context.WithTimeout(r.ctx, listingTimeout)
		x.Review, x.err = r.o.Review(ctx, interval/2)
		cancel()
		if x.err == nil {
			x.access[there], x.access[here] = agreed.Access(x.There, x.Here, r.ends[there].Broker.Vhost(), r.ends[here].Broker.Vhost())
		}
		r.latest.Store(x)
		r.hurry.Wake()
		task.Sleep(r.ctx, max(interval, 2*surveyRest*time.Since(begun)))
	}
}

// addTo completes a status. In a mode that empties a broker, a change at that broker keeps the migration from ending.
func (r *reviewer) addTo(status *api.Migration, s *survey, m *mirror) {
	x := r.latest.Load()
	status.Checking = r.o.Review != nil && x == nil
	if x == nil {
		return
	}
	if x.err != nil {
		unknown := fmt.Sprintf("the check cannot run, and users and policies are not compared (--from needs an administrator): %v", x.err)
		status.Notes = append(status.Notes, unknown)
		if r.emptied() != neither {
			status.Remaining = append(status.Remaining, unknown)
		}
	}
	status.Blockers = append(status.Blockers, x.Blockers...)
	status.NotCarried = x.NotCarried
	if m.begun {
		r.addDifferences(status, s, m, x)
	}
}

func (r *reviewer) addDifferences(status *api.Migration, s *survey, m *mirror, x *reviewed) {
	var objects [2]agreed.Objects
	for _, at := range sides {
		objects[at] = maps.Clone(m.objects[at])
		maps.DeleteFunc(objects[at], func(o agreed.Object, _ agreed.Digest) bool { return !s.compares(o) })
		maps.Copy(objects[at], x.access[at])
	}
	if x.err == nil {
		m.record.Forget(func(k agreed.Kind) bool { return !k.Topology() }, x.access[there], x.access[here])
	}
	since := map[agreed.Object]time.Time{}
	for _, d := range m.record.Compare(objects[there], objects[here]) {
		since[d.Object] = cmp.Or(r.since[d.Object], s.begun)
		text := d.String() + ": " + r.remedy(d)
		stops := r.emptied() != neither && [2]agreed.Change{d.There, d.Here}[r.emptied()] != agreed.Unchanged
		switch {
		case r.isOwnUser(d.Object), d.There == agreed.Unchanged && d.Here == agreed.Added && !stops:
		case d.Kind.Topology() && s.begun.Sub(since[d.Object]) < differsAfter:
			status.Settled = status.Settled && !stops
		default:
			status.Differences = append(status.Differences, text)
			if stops {
				status.Stuck = append(status.Stuck, text)
			}
			severed := (d.Kind == agreed.Queue && !s.hasBothHalves(d.Name)) || d.DestinationKind == toQueue
			if severed && (m.consumed(d.Name, there) || m.consumed(d.Name, here)) {
				status.Blockers = append(status.Blockers, "the other broker's publishes may not reach a consumer, because "+text)
			}
		}
	}
	r.since = since
}

// compares reports whether both brokers should have an object of the topology for as long as the migration runs.
func (s *survey) compares(o agreed.Object) bool {
	lasts := func(exchange string) bool {
		x := cmp.Or(s.at[there].exchanges[exchange], s.at[here].exchanges[exchange])
		return x != nil && !x.AutoDelete
	}
	if o.Kind == agreed.Exchange || o.DestinationKind == "exchange" {
		return lasts(o.Name)
	}
	q := cmp.Or(s.at[there].half(o.Name), s.at[here].half(o.Name))
	if q == nil || !s.selected[o.Name] {
		return false
	}
	if o.Kind == agreed.Queue {
		return !q.temporary()
	}
	return !q.AutoDelete && s.hasBothHalves(o.Name)
}

// isOwnUser reports whether an object belongs to a user with whose rights the migration runs. Only one broker needs that user.
func (r *reviewer) isOwnUser(o agreed.Object) bool {
	remote, _ := r.ends[there].Broker.Login()
	return (o.Kind == agreed.User || o.Kind == agreed.Permission) && (o.Name == remote || o.Name == r.o.Owner)
}

func (r *reviewer) remedy(d agreed.Difference) string {
	switch {
	case d.There == agreed.Deleted || d.Here == agreed.Deleted:
		return "delete it at the other broker too, or create it again"
	case d.Here == agreed.Unchanged && !d.Kind.Topology():
		return "run understudy migrate import"
	}
	return "make it the same at both brokers"
}
