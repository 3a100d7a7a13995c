package announce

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

// Options configure New.
type Options struct {
	Groups *groups.Set
	Broker *session.Broker
	Logger *slog.Logger
	Ready  func() error    // returns nil if the node serves clients
	Hosts  func() []string // returns the nodes' addresses for clients
	Secure bool            // the addresses require TLS
}

// Service publishes the broker's own messages to clients.
type Service struct {
	o       Options
	pending chan announcement
	woken   task.Signal
}

// New returns a Service, which publishes nothing until its Task runs.
func New(o Options) *Service {
	return &Service{o: o, pending: make(chan announcement, announcementsMax), woken: task.NewSignal()}
}

// ToQueue schedules a message with the nodes' addresses or a promotion for one queue.
func (s *Service) ToQueue(vhost, queue string, properties, body []byte) {
	select {
	case s.pending <- announcement{vhost: vhost, key: queue, properties: properties, body: body}:
		s.woken.Wake()
	default:
		s.o.Logger.Warn("dropped an announcement: too many are pending", "vhost", vhost, "queue", queue)
	}
}

// Task returns the task that publishes pending announcements and changes.
func (s *Service) Task() task.Task {
	last := map[uint64]announced{}
	return task.Task{
		Name:     "announcements",
		Interval: changesEvery,
		On:       s.o.Groups.Changes(),
		Wake:     s.woken,
		Step: func(ctx context.Context) error {
			for range len(s.pending) {
				s.publish(ctx, <-s.pending)
			}
			if s.o.Ready() != nil {
				return task.Again
			}
			s.announceChanges(ctx, last)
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
func (s *Service) announceChanges(ctx context.Context, last map[uint64]announced) {
	hosts := s.o.Hosts()
	for _, id := range s.o.Groups.Data() {
		now := announced{hosts: hosts}
		speaks := s.o.Groups.Leads(id)
		s.o.Groups.View(id, func(m *core.View) {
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
		for _, vhost := range s.boundVhosts(id) {
			s.announce(ctx, vhost, now, moved, promoted)
		}
	}
}

// boundVhosts returns the vhosts of a group that have a binding to an exchange on which the broker
// publishes the nodes' addresses. The first fragment speaks for a fragmented vhost.
func (s *Service) boundVhosts(group uint64) (names []string) {
	s.o.Groups.View(group, func(m *core.View) {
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

func (s *Service) announce(ctx context.Context, vhost string, now announced, moved, promoted bool) {
	if moved {
		for _, exchange := range hostExchanges {
			key, properties, body := v091.AnnounceListeners(exchange, now.hosts, s.o.Secure)
			s.publish(ctx, announcement{vhost, exchange, key, properties, body})
		}
	}
	if promoted {
		properties, body := v091.AnnounceGeneration(now.generation)
		s.publish(ctx, announcement{vhost, "amq.session", "generation", properties, body})
	}
}

// mute is an endpoint that ignores all events.
type mute struct{}

func (mute) Events([]session.Event) {}
func (mute) Closed(*session.Error)  {}
func (mute) Ending() bool           { return false }

// publish publishes an announcement on an internal session.
func (s *Service) publish(ctx context.Context, m announcement) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	own, err := s.o.Broker.Attach(ctx, session.Attach{Vhost: m.vhost, Connection: announceName, Own: true}, mute{})
	if err != nil {
		s.o.Logger.Warn("cannot announce", "vhost", m.vhost, "key", m.key, "error", err)
		return
	}
	defer own.End()
	own.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: announceChannel}})
	own.Publish(announceChannel, false, false, &message.Record{
		Form: message.FormAMQP091, Exchange: []byte(m.exchange), RoutingKey: []byte(m.key), Properties: m.properties,
		BodySize: uint64(len(m.body)), Body: m.body,
	})
}
