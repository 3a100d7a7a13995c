package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file has the sections of a moving vhost's topology, and finds the obstacles to a move.

// refuseInFragments notes an obstacle if the new copy is a fragment, which would refuse cmd.
func (e *exporter) refuseInFragments(kind, name string, cmd entry.Command) {
	if !e.Fragmented {
		return
	}
	if feature, _ := unfragmentableIfNew(cmd); feature != "" {
		e.Obstacle = fmt.Sprintf("%s '%s' needs a feature that a fragmented vhost does not support: %s", kind, name, feature)
	}
}

func (e *exporter) vhost() bool {
	v := e.v
	switch {
	case v.fragmented():
		e.Obstacle = "it is fragmented, and fragments stay in their groups"
	case e.Fragmented && v.QueueType == settings.TypeStream:
		e.Obstacle = "its default queue type is stream, which a fragmented vhost does not support"
	}
	e.object(&vhostRow{
		Messages: v.Messages, Queues: v.Queues, Consumers: v.Consumers, Delayed: v.Delayed,
		QueueType: v.QueueType, MaxQueues: v.MaxQueues, MaxConnections: v.MaxConnections, copyRow: copyRow{Lenient: v.lenient()},
		lossRow: v.lossRow, Origin: e.m.asOrigin(), DelaysResume: v.DelaysResume, vhostDelays: v.vhostDelays, Tallies: v.Tallies,
	})
	return true
}

func (in *importer) vhost() {
	var row vhostRow
	if !in.row(&row) {
		return
	}
	v := in.v
	v.Queues = row.Queues
	v.Consumers = row.Consumers
	v.Delayed = row.Delayed
	v.DelaysResume = row.DelaysResume
	v.vhostDelays = row.vhostDelays
	v.Tallies = row.Tallies
	v.QueueType = row.QueueType
	v.MaxQueues = row.MaxQueues
	v.MaxConnections = row.MaxConnections
	v.Lenient = row.Lenient
	if v.pulls == nil {
		v.Messages = row.Messages
		v.lossRow = row.lossRow
		v.Origin = row.Origin
		return
	}
	// The messages count as pulled, so that a fragment's share of a length limit drops none.
	v.pulls.Pulled = max(v.pulls.Pulled, row.Messages)
	v.PulledAtLoss = row.OwnAtLoss
	v.pulls.PulledTimes.Note(v.pulls.Pulled, in.m.header.Stamp)
	in.m.touch(v.pulls)
}

func (e *exporter) policies() bool {
	return byIndex(e, e.v.policies, &e.at.Item, func(p *policy) {
		e.refuseInFragments("policy", p.Name, &entry.PolicySet{Definition: p.Definition})
		e.object(&p.policyRow)
		e.steps += p.compileSteps() + len(e.v.policies)
	})
}

func (in *importer) policy() {
	v, p := in.v, &policy{}
	if !in.row(p) || !in.need(p.read() == nil) {
		return
	}
	p.Vhost = v.Vhost
	v.insertPolicy(&in.m.context, len(v.policies), p)
}

func (e *exporter) exchanges() bool {
	return byIndex(e, e.v.exchanges, &e.at.Item, func(x *exchange) {
		if e.Fragmented && Builtin(x.Name).OnDemand && len(x.from)+len(x.to) == 0 {
			return
		}
		e.refuseInFragments("exchange", x.Name, &entry.ExchangeDeclare{Name: x.Name, Type: x.typeName(), Arguments: x.Arguments})
		e.object(&x.exchangeRow)
	})
}

func (in *importer) exchange() {
	var row exchangeRow
	if v := in.v; in.row(&row) {
		row.Vhost = v.Vhost
		in.m.touch(v.addExchange(row, v.chosenBefore(subject{}, row.chosenRow, false)))
	}
}

func (e *exporter) queues() bool {
	return e.eachQueue(func(q *queue) bool {
		if e.at.Part == 0 {
			e.queue(q)
		}
		if q.stream == nil {
			return true
		}
		e.at.Part = 1
		return byIndex(e, q.stream.positions, &e.at.Item, e.position)
	})
}

func (e *exporter) queue(q *queue) {
	e.refuseInFragments("queue", q.Name, &entry.Consume{Exclusive: q.exclusive != nil})
	e.refuseInFragments("queue", q.Name, &entry.QueueDeclare{
		Name: q.Name, Exclusive: q.Owner != 0, AutoDelete: q.AutoDelete, Generated: q.Generated, Arguments: q.Arguments,
	})
	switch {
	case q.grouped() && e.Fragmented:
		e.Obstacle = "queue '" + q.Name + "' has message groups, which a fragmented vhost does not support"
	case q.stream != nil && e.Fragmented:
		e.Obstacle = "queue '" + q.Name + "' is a stream, which a fragmented vhost does not support"
	case q.stream != nil && !e.m.has(feature.StreamPositions):
		e.Obstacle = "queue '" + q.Name + "' is a stream, which can move only after understudy upgrade finish"
	}
	row := q.queueRow
	row.reserveRow = reserveRow{} // a reserve concerns only this group's log
	e.object(&row)
	e.sessionKey(e.m.session[q.Owner])
	e.sessionKey(e.m.session[q.Maker])
	if q.stream != nil && e.Obstacle == "" {
		e.stream(q.stream)
	}
}

func (in *importer) queue() {
	var row queueRow
	in.row(&row)
	v := in.v
	owner := in.sessionByKey()
	maker := in.sessionByKey()
	if !in.need((owner == nil) == (row.Owner == 0) && (maker == nil) == (row.Maker == 0)) {
		return
	}
	// Importing the deliveries and consumers restores Unacked and Active.
	row.Vhost = v.Vhost
	row.Unacked = 0
	row.Active = 0
	if v.fragmented() {
		row.Used = 0 // unused transient queues do not expire in a fragment
	}
	q := in.addQueue(row)
	if q.stream != nil {
		in.m.touch(q.stream)
		in.stream(q.stream)
	}
	if owner != nil {
		q.Owner = owner.ID
		owner.exclusive = append(owner.exclusive, q)
	}
	if maker != nil {
		q.Maker = maker.ID
		maker.generated = append(maker.generated, q)
	}
	in.m.touch(q)
}

// bindings exports a list whose order differs between replicas. So the section ends only once the
// new copy has as many bindings, and otherwise begins again.
func (e *exporter) bindings() bool {
	list := e.v.bindings
	if e.Move == 0 || e.Bindings == len(list) {
		return true
	}
	if byIndex(e, list, &e.at.Item, e.binding) {
		e.at.Part++
		e.at.Item = 0
	}
	return false
}

// binding exports a binding. A fragment hashes the names of queues, so it needs the binding's position.
func (e *exporter) binding(b *binding) {
	row := b.bindingRow
	if e.Fragmented && e.m.has(feature.RabbitMQHashing) {
		row.Position = b.portablePosition(e.v)
	}
	e.object(&row)
}

func (in *importer) binding() {
	v, b := in.v, &binding{}
	if !in.row(b) {
		return
	}
	b.Vhost = v.Vhost
	if v.binding[bindingIdentity(&b.bindingRow, message.TableOf(b.Arguments))] == nil && in.need(v.linkBinding(b) == nil) {
		v.configureBinding(b)
		in.m.touch(b)
	}
}

func (e *exporter) parameters() bool {
	return byIndex(e, e.v.parameters, &e.at.Item, func(p *vhostParameter) { e.object(&p.vhostParameterRow) })
}

func (in *importer) parameter() {
	if v, p := in.v, (&vhostParameter{}); in.row(p) {
		p.Vhost = v.Vhost
		v.parameters = append(v.parameters, p)
		in.m.touch(p)
	}
}
