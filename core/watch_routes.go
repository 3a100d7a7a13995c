package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file filters a message's destination queues, so that the broker's reports (events, log,
// firehose) never share a queue with users who may not read them.

// guardsBindings reports whether a publish is refused if a binding routes it to a queue with broker
// reports that its user may not read. An upgraded cluster is exempt, because its applications may
// rely on such a route.
func (v *vhost) guardsBindings() bool { return v.has(feature.ProtectedReports) && !v.lenient() }

// lenient reports whether the vhost was created in a group that predates feature.ProtectedReports,
// and so has laxer rules for queues with broker reports.
func (v *vhost) lenient() bool { return v.Lenient || (v.Copy == 0 && v.header.Predates) }

// carried returns the kinds of broker report whose queues a publisher's message must not enter:
// barred, which the publisher may not read, or none if the vhost does not enforce that.
func (v *vhost) carried(barred ReportSet) ReportSet {
	if !v.guardsBindings() {
		return 0
	}
	return barred
}

// confinePublish removes destinations of a publish, or refuses it, so that broker reports
// never share a queue with users who may not read them.
func (m *Machine) confinePublish(s *session, p *publication) (Code, string) {
	v := s.vhost
	if s.reports() && m.has(feature.ProtectedReports) {
		reports := Builtin(p.record.Exchange).Reports
		m.steps += len(p.routes) * stepsVisit
		p.routes = slices.DeleteFunc(p.routes, func(id uint32) bool { return !m.admitRouted(v.queueByID(id), reports) })
	}
	if s.Barred == 0 {
		return CodeOK, ""
	}
	if len(v.reportQueues) > 0 {
		for _, id := range p.routes {
			if q := v.queueByID(id); m.refusesBarred(q, p, s.Barred) {
				return CodeAccessRefused, q.reportsRefusal(s.Barred)
			}
		}
	}
	p.routes = m.skipReportQueues(v, p.routes, v.carried(s.Barred))
	return CodeOK, ""
}

// refusesBarred reports whether a queue refuses a publish because it holds broker reports
// that the publisher may not read. An exclusive queue reached by a binding is skipped instead, so
// that a monitoring client stops no application.
func (m *Machine) refusesBarred(q *queue, p *publication, barred ReportSet) bool {
	if len(p.record.Exchange) == 0 {
		return m.excludes(q, barred)
	}
	return q.Holds&barred != 0 && q.Owner == 0 && q.vhost.guardsBindings()
}

// skipReportQueues removes from a message's destinations the queues with broker reports that its
// publisher may not read. The other destinations take no such reports from now on, so that they
// stay open to this publisher.
func (m *Machine) skipReportQueues(v *vhost, routes []uint32, barred ReportSet) []uint32 {
	if barred == 0 {
		return routes
	}
	kept := routes[:0]
	for _, id := range routes {
		if q := v.queueByID(id); q.Holds&barred == 0 {
			m.setReportAccess(q, reportAccess{q.Holds, q.Shuns | barred})
			kept = append(kept, id)
		}
	}
	return kept
}

// admitRouted reports whether a queue may take a broker report that was routed to it. Fragments
// exchange messages, so they must agree on which queues hold reports, and only a direct binding
// marks a queue in all of them.
func (m *Machine) admitRouted(q *queue, reports ReportSet) bool {
	if q.vhost.fragmented() && q.vhost.guardsBindings() && q.reportBindings == 0 {
		return reports&^q.Holds == 0
	}
	return m.admitReports(q, reports)
}

// reportsOfLetter returns the kinds of broker report that a dead letter may contain, and whether
// its route comes from its queue's arguments rather than a policy.
func (v *vhost) reportsOfLetter(x *delayedRow) (reports ReportSet, declared bool) {
	if q := v.queue[x.Queue]; q != nil {
		return x.Reports | q.Holds, q.set.DeadOwn
	}
	return x.Reports, false
}

// confineLetter filters a dead letter's destinations, so that broker reports are neither leaked nor
// forged. A policy has no user, so it can dead-letter reports only to queues that already hold
// them. A queue that is bound to an exchange of reports takes a dead letter from the default
// exchange only on two conditions: the letter's queue holds those reports too, and its own
// arguments set the route.
func (m *Machine) confineLetter(v *vhost, x *delayedRow, routes []uint32) []uint32 {
	routes = m.skipReportQueues(v, routes, x.Skips)
	reports, declared := v.reportsOfLetter(x)
	if reports == 0 && (x.Exchange != "" || len(v.reportQueues) == 0) {
		return routes
	}
	m.steps += len(routes) * stepsVisit
	return slices.DeleteFunc(routes, func(id uint32) bool {
		to := v.queueByID(id)
		enters := x.Exchange == "" && to.reportBindings > 0 && (!declared || to.Holds&^reports != 0)
		leaks := !declared && reports&^to.Holds != 0
		return enters || leaks || !m.admitRouted(to, reports)
	})
}

// admitPulled reports whether a queue may take a message from another fragment, which decides by
// itself which of its queues are report queues.
func (m *Machine) admitPulled(q *queue, record []byte) bool {
	var r message.Record
	if !m.has(feature.ProtectedReports) || message.ParseRecord(record, &r) != nil {
		return true
	}
	return m.admitReports(q, Builtin(r.Exchange).Reports)
}
