package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	v091 "github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// The broker publishes the nodes' addresses and promotions to clients. A queue receives the current
// values when it is bound to one of hostExchanges. The group's leader publishes later changes.

const (
	announceName     = "announcements"
	announceChannel  = 1
	announcementsMax = 1024 // the maximum of pending announcements; further ones are dropped
	announceTimeout  = 5 * time.Second
	changesEvery     = time.Second // the interval between checks for changes
)

// hostExchanges are the exchanges on which the broker publishes the nodes' addresses. On
// amq.session it also announces promotions.
var hostExchanges = func() (names []string) {
	for _, x := range core.BuiltinExchanges() {
		if x.Announces() {
			names = append(names, x.Name)
		}
	}
	return names
}()

// announcement is a message from the broker to its clients.
type announcement struct {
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
	secure  bool // the addresses require TLS
	pending chan announcement
	woken   task.Signal
}

// announceToQueue schedules a message with the nodes' addresses or a promotion for one queue.
func (a *announcer) announceToQueue(vhost, queue string, properties, body []byte) {
	select {
	case a.pending <- announcement{vhost: vhost, key: queue, properties: properties, body: body}:
		a.woken.Wake()
	default:
		a.log.Warn("dropped an announcement: too many are pending", "vhost", vhost, "queue", queue)
	}
}

// Task returns the task that publishes pending announcements and changes.
func (a *announcer) Task() task.Task {
	last := map[uint64]announced{}
	return task.Task{
		Name:     "announcements",
		Interval: changesEvery,
		On:       a.groups.Changes(),
		Wake:     a.woken,
		Step: func(ctx context.Context) error {
			for range len(a.pending) {
				a.publish(ctx, <-a.pending)
			}
			if a.ready() != nil {
				return task.Again
			}
			a.announceChanges(ctx, last)
			return nil
		},
	}
}

// announced is the state that was last announced to the vhosts of a group.
type announced struct {
	hosts      []string
	generation uint64
}

// announceChanges publishes changed node addresses and promotions to the clients of the groups that
// this node leads. A new leader does not know the previous announcements, and repeats them.
func (a *announcer) announceChanges(ctx context.Context, last map[uint64]announced) {
	hosts := a.hosts()
	for _, id := range a.groups.Data() {
		now := announced{hosts: hosts}
		speaks := a.groups.Leads(id)
		a.groups.View(id, func(m *core.Machine) {
			link := m.Link()
			now.generation = link.Generation.Number
			speaks = speaks && link.Role != core.RoleStandby // a standby's sessions belong to the primary
		})
		if !speaks {
			delete(last, id)
			continue
		}
		before, known := last[id]
		last[id] = now
		moved := !known || !slices.Equal(before.hosts, hosts)
		promoted := !known || before.generation != now.generation
		if !moved && !promoted {
			continue
		}
		for _, vhost := range a.listening(id) {
			a.announce(ctx, vhost, now, moved, promoted)
		}
	}
}

// listening returns the vhosts of a group that have a binding to an exchange on which the broker
// publishes the nodes' addresses. The first fragment speaks for a fragmented vhost.
func (a *announcer) listening(group uint64) (names []string) {
	a.groups.View(group, func(m *core.Machine) {
		for _, v := range m.Vhosts() {
			if v.Fragment == 0 && slices.ContainsFunc(hostExchanges, func(exchange string) bool {
				return m.HasBindings(v.Name, exchange)
			}) {
				names = append(names, v.Name)
			}
		}
	})
	return names
}

func (a *announcer) announce(ctx context.Context, vhost string, now announced, moved, promoted bool) {
	if moved {
		for _, exchange := range hostExchanges {
			key, properties, body := v091.AnnounceListeners(exchange, now.hosts, a.secure)
			a.publish(ctx, announcement{vhost, exchange, key, properties, body})
		}
	}
	if promoted {
		properties, body := v091.AnnounceGeneration(now.generation)
		a.publish(ctx, announcement{vhost, "amq.session", "generation", properties, body})
	}
}

// mute is an endpoint that ignores all events.
type mute struct{}

func (mute) Events([]session.Event) {}
func (mute) Closed(*session.Error)  {}
func (mute) Ending() bool           { return false }

// publish publishes an announcement on an internal session.
func (a *announcer) publish(ctx context.Context, m announcement) {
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
