package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A report queue is a queue that holds the broker's reports. A session is barred from the reports
// that its user may not read (entry.Bar). Reports and barred sessions never share a queue: a report
// queue refuses barred sessions, and a queue that such a session has used takes no reports.
// DESIGN.md has the reasons.

// reportAccess records which kinds of broker report (events, log, firehose) a queue may contain, and
// which it must not take. No kind is in both sets.
type reportAccess struct {
	Holds ReportSet // the kinds of report that the queue may contain
	Shuns ReportSet // the kinds of report that one of the queue's users may not read
}

// Listener is a report consumer: a channel that consumes from a queue with the broker's events, log
// or firehose.
type Listener struct {
	Session uint64
	Channel uint16
	Holds   ReportSet
}

// Listeners returns a node's channels that consume the broker's events, log or firehose.
func (m *View) Listeners(node uint64) (list []Listener) {
	for _, v := range m.vhosts {
		for _, q := range v.reportQueues {
			for c := range q.consumers.all() {
				if !c.Claim && c.channel.session.Node == node {
					list = append(list, Listener{c.Session, c.Channel, q.Holds})
				}
			}
		}
	}
	return list
}

// PredatesReportRules reports whether the group has had a feature level without
// feature.ProtectedReports.
func (m *View) PredatesReportRules() bool {
	return m.header.Predates || (m.header.Level > 0 && !m.has(feature.ProtectedReports))
}

// TagsReportReaders reports whether the group was created by the one release whose readers of
// reports needed a tag by default. An upgrade must not open the reports of such a cluster.
func (m *View) TagsReportReaders() bool {
	return m.header.Tagged || (m.has(feature.ProtectedReports) && !m.header.Predates && !m.has(feature.PermittedReaders))
}

// ReportsRefusal returns why a user who is barred from some reports may not read a queue, or "".
func (m *View) ReportsRefusal(vhost, queue string, barred ReportSet) string {
	v := m.vhost[vhost]
	if v == nil {
		return ""
	}
	if q := v.queueByName[queue]; q != nil && q.Holds&barred != 0 && !q.doneWithReports() {
		return q.reportsRefusal(barred)
	}
	return ""
}

func (q *queue) reportsRefusal(barred ReportSet) string {
	exchange := (q.Holds & barred).exchange()
	needs := "read permission on that exchange"
	if Builtin(exchange).Monitored && q.vhost.Name == "/" {
		needs += " and the monitoring tag"
	} else {
		needs += ", and the monitoring tag if --report-readers demands it"
	}
	return fmt.Sprintf("%s receives the reports of '%s', so its users need %s", q.vhost.named("queue", q.Name), exchange, needs)
}

// doneWithReports reports whether a queue that held broker reports is empty, unused and no longer
// bound to their exchanges, so that it may become an ordinary queue again.
func (q *queue) doneWithReports() bool {
	empty := q.stream == nil && q.ready.Len() == 0 && q.Unacked == 0 && q.delayed.len() == 0
	return empty && q.reportBindings == 0 && q.consumers.len() == 0
}

// indexReportQueue adds a queue to its vhost's report queues, or removes it.
func (v *vhost) indexReportQueue(q *queue, holds bool) {
	at, there := searchQueue(v.reportQueues, q.ID)
	v.reportQueues = lists.With(v.reportQueues, q, at, there, holds)
}

func (m *Machine) setReportAccess(q *queue, to reportAccess) {
	if q.reportAccess == to {
		return
	}
	if q.Holds != to.Holds {
		m.steps += len(q.vhost.reportQueues) / pointersMoved
		q.vhost.indexReportQueue(q, to.Holds != 0)
	}
	q.reportAccess = to
	m.raiseBasis() // the preview of a binding reads this, and must not depend on the queue's traffic
	m.touch(q)
}

// excludes reports whether a queue holds any kind of broker report in barred. A queue that no
// longer has or receives reports becomes an ordinary one instead.
func (m *Machine) excludes(q *queue, barred ReportSet) bool {
	if q.Holds&barred != 0 && q.doneWithReports() {
		m.setReportAccess(q, reportAccess{Shuns: q.Shuns})
	}
	return q.Holds&barred != 0
}

// admitUser refuses a session the use of a queue that holds broker reports that its user may not
// read. If it admits the session, the queue takes no such reports from then on.
func (m *Machine) admitUser(s *session, q *queue) (Code, string) {
	if m.excludes(q, s.Barred) {
		return CodeAccessRefused, q.reportsRefusal(s.Barred)
	}
	m.setReportAccess(q, reportAccess{q.Holds, q.Shuns | s.Barred})
	return CodeOK, ""
}

// findToUse returns the queue for a command that takes or adds messages. Unlike channel.find, it
// also refuses a queue with broker reports that the user may not read.
func (m *Machine) findToUse(h *channel, name string) (*queue, Code, string) {
	q, code, text := h.find(name)
	if code == CodeOK {
		code, text = m.admitUser(h.session, q)
	}
	return q, code, text
}

// barredConsumers returns the reports from which any consumer of a queue is barred.
func (q *queue) barredConsumers(cx *context) (barred ReportSet) {
	cx.steps += q.consumers.len() * stepsVisit
	for c := range q.consumers.all() {
		barred |= c.channel.session.Barred
	}
	return barred
}

// admitReports reports whether a queue may take these kinds of broker report, and if so records
// that it holds them.
func (m *Machine) admitReports(q *queue, reports ReportSet) bool {
	added := reports &^ q.Holds
	if added == 0 {
		return true
	}
	if q.Shuns&added == 0 { // a consumer's user may have lost the permission since the consumer started
		m.setReportAccess(q, reportAccess{q.Holds, q.Shuns | q.barredConsumers(&m.context)&added})
	}
	if q.Shuns&added != 0 {
		return false
	}
	m.setReportAccess(q, reportAccess{q.Holds | added, q.Shuns})
	return true
}

// checkReportBinding refuses a binding to a queue that its session may not use, or that would bring
// reports to a barred consumer. A change of a fragmented vhost must have one result in all
// fragments, so there the binding is made, and the queue takes no reports.
func (m *Machine) checkReportBinding(s *session, b *binding) (Code, string) {
	if b.queue == nil {
		return CodeOK, ""
	}
	added := Builtin(b.Source).Reports &^ b.queue.Holds
	if added != 0 && s.vhost.has(feature.ProtectedReports) && !s.vhost.fragmented() && b.queue.barredConsumers(&m.context)&added != 0 {
		return CodeAccessRefused, fmt.Sprintf("%s has a consumer that may not read the reports of '%s': bind another queue",
			s.vhost.named("queue", b.queue.Name), b.Source)
	}
	if m.standIn.copying { // fragment 0 has admitted the user
		s.Barred &^= b.queue.Holds
	}
	return m.admitUser(s, b.queue)
}

// barredBy returns the reports that the author of a change of topology may not read. An entry.Bar
// may follow the change's command; earlier levels ignore those bytes.
func (m *Machine) barredBy(rest []byte) ReportSet {
	if len(rest) == 0 || !m.has(feature.ProtectedReports) {
		return 0
	}
	cmd, _, err := entry.Next(rest)
	if bar, ok := cmd.(*entry.Bar); ok && err == nil {
		return ReportSet(bar.Reports)
	}
	return 0
}

// markReportQueue marks a queue as holding broker reports when it is bound to the event, log or
// firehose exchange, whoever has used the queue before.
func (m *Machine) markReportQueue(b *binding) {
	if q, reports := b.queue, Builtin(b.Source).Reports; q != nil && reports != 0 && m.has(feature.ProtectedReports) {
		m.setReportAccess(q, reportAccess{q.Holds, q.Shuns &^ reports})
		m.admitReports(q, reports)
	}
}

// confine keeps a session's binding between exchanges from forwarding broker reports that
// its user may not read. A user who repeats an existing binding opens it for the reports that this
// user may read.
func (b *binding) confine(cx *context, s *session, args message.Table) {
	if b.queue != nil {
		return
	}
	stored := s.vhost.binding[b.identity]
	shuns := s.Barred
	if stored != b {
		shuns &= stored.Shuns
	}
	if stored.Shuns != shuns {
		stored.Shuns = shuns
		s.vhost.router.Exclude(b.Source, b.dest(), b.Key, args, uint8(shuns))
		cx.touch(stored)
	}
}

// countReportBinding adds n to a queue's count of bindings from the event, log and trace exchanges,
// if b is one.
func (b *binding) countReportBinding(n int32) {
	if b.queue != nil && Builtin(b.Source).Reports != 0 {
		b.queue.reportBindings += n
	}
}

// protectReports restricts access to a vhost's existing event, log and firehose exchanges and their
// queues, when the group gains feature.ProtectedReports.
func (m *Machine) protectReports(v *vhost) {
	for i := range builtinExchanges {
		x := v.exchange[builtinExchanges[i].Name]
		if x == nil || !v.sealed(x.Name) {
			continue
		}
		v.router.Seal(x.Name)
		for _, b := range x.from {
			m.markReportQueue(b)
		}
	}
}

func (m *Machine) applyBar(x *entry.Bar) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !m.has(feature.ProtectedReports) {
		return
	}
	if barred := ReportSet(x.Reports); s.Barred != barred {
		s.Barred = barred
		m.touch(s)
	}
	h := m.channelOf(&x.Ref)
	if !x.Evict || h == nil {
		return
	}
	m.steps += len(h.consumers) * stepsVisit
	var first *consumer // the order of a channel's consumers is not replicated
	for _, c := range h.consumers {
		if c.queue.Holds&s.Barred != 0 && (first == nil || c.Number < first.Number) {
			first = c
		}
	}
	if first != nil {
		m.refuse(h, entry.KindConsume, CodeAccessRefused, first.queue.reportsRefusal(s.Barred))
	}
}
