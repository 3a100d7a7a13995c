package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// The broker's own messages to clients: where its nodes are, and what became of sessions. Those for one queue come when it is
// bound to the exchange that tells; those for all that are bound come when something has changed, from the node that leads.

const (
	announceName     = "announcements"
	announceChannel  = 1
	announcementsMax = 1024 // that wait; more are left out
	announceTimeout  = 5 * time.Second
	changesEvery     = time.Second // between looks whether something has changed
)

// hostExchanges are those of session.Announces: by all of them clients hear of the nodes' addresses, by the first of promotions too.
var hostExchanges = []string{"amq.session", "amq.failover", "amq.qpid"}

// toSay is one message of the broker's.
type toSay struct {
	vhost, exchange, key string
	properties, body     []byte
}

// announcer publishes the broker's own messages to clients.
type announcer struct {
	groups  *groups.Set
	broker  *session.Broker
	log     *slog.Logger
	ready   func() error
	hosts   func() []string
	pending chan toSay
}

// sayToQueue sends a message to one queue, soon.
func (a *announcer) sayToQueue(vhost, queue string, properties, body []byte) {
	select {
	case a.pending <- toSay{vhost: vhost, key: queue, properties: properties, body: body}:
	default:
		a.log.Warn("an announcement is left out: too many wait", "vhost", vhost, "queue", queue)
	}
}

// Run sends what there is to say, and tells of changes.
func (a *announcer) Run(ctx context.Context) {
	look := time.NewTicker(changesEvery)
	defer look.Stop()
	told := map[uint64]standing{}
	for {
		select {
		case m := <-a.pending:
			a.say(ctx, m)
		case <-look.C:
			if a.ready() == nil {
				a.tellChanges(ctx, told)
			}
		case <-ctx.Done():
			return
		}
	}
}

// standing is what clients of a group's vhosts were told last.
type standing struct {
	hosts      []string
	generation uint64
}

// tellChanges tells what has changed since the last time, in the vhosts whose group this node leads. One that has just begun to lead
// does not know what its clients were told, and tells them.
func (a *announcer) tellChanges(ctx context.Context, told map[uint64]standing) {
	hosts := a.hosts()
	for _, id := range a.groups.Data() {
		now, speaks := standing{hosts: hosts}, a.groups.Leads(id)
		a.groups.View(id, func(m *core.Machine) {
			link := m.Link()
			now.generation = link.Generation.Number
			speaks = speaks && link.Role != core.RoleStandby // its clients are the source's
		})
		if !speaks {
			delete(told, id)
			continue
		}
		before, known := told[id]
		told[id] = now
		moved, promoted := !known || !slices.Equal(before.hosts, hosts), !known || before.generation != now.generation
		if !moved && !promoted {
			continue
		}
		for _, vhost := range a.listening(id) {
			a.tell(ctx, vhost, now, moved, promoted)
		}
	}
}

// listening are the vhosts of a group in which something is bound to an exchange of the broker's own.
func (a *announcer) listening(group uint64) (names []string) {
	a.groups.View(group, func(m *core.Machine) {
		for _, v := range m.Vhosts() {
			if slices.ContainsFunc(hostExchanges, func(exchange string) bool { return m.HasBindings(v.Name, exchange) }) {
				names = append(names, v.Name)
			}
		}
	})
	return names
}

func (a *announcer) tell(ctx context.Context, vhost string, now standing, moved, promoted bool) {
	if moved {
		for _, exchange := range hostExchanges {
			key, properties, body := v091.AnnounceHosts(exchange, now.hosts)
			a.say(ctx, toSay{vhost, exchange, key, properties, body})
		}
	}
	if promoted {
		properties, body := v091.AnnounceGeneration(now.generation)
		a.say(ctx, toSay{vhost, "amq.session", "generation", properties, body})
	}
}

// mute is an endpoint that waits for nothing.
type mute struct{}

func (mute) Events([]session.Event) {}
func (mute) Closed(*session.Error)  {}
func (mute) Ending() bool           { return false }

// say publishes a message on a session of the broker's own.
func (a *announcer) say(ctx context.Context, m toSay) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	s, err := a.broker.Attach(ctx, session.Attach{Vhost: m.vhost, Connection: announceName, Own: true}, mute{})
	if err != nil {
		a.log.Warn("cannot announce", "vhost", m.vhost, "key", m.key, "error", err)
		return
	}
	defer s.End()
	s.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: announceChannel}})
	s.Publish(announceChannel, false, false, &message.Record{
		Form: message.FormAMQP091, Exchange: []byte(m.exchange), RoutingKey: []byte(m.key), Properties: m.properties,
		BodySize: uint64(len(m.body)), Body: m.body,
	})
}
