package management

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/jsontable"
	"github.com/understudy-mq/understudy/core"
)

func (c *Cluster) vhostsToList(vhost string) []string {
	if vhost == "" {
		return c.VhostNames()
	}
	return []string{vhost}
}

// QueuesAt makes rows of the queues among refs that are there, each with its ref's place. It reads them as it goes.
func (c *Cluster) QueuesAt(refs []api.QueueRef, spans api.Ranges) iter.Seq2[int, api.Queue] {
	return func(yield func(int, api.Queue) bool) {
		row, p := c.queueRows(spans), newPace()
		queues := make([]core.QueueInfo, min(rowsAtOnce, len(refs)))
		for from, to := 0, 0; from < len(refs); from = to {
			for to < len(refs) && to-from < len(queues) && refs[to].Vhost == refs[from].Vhost {
				to++
			}
			group := c.readQueues(p, refs[from:to], queues)
			for i := range to - from {
				if queues[i].Name != "" && !yield(from+i, row(group, &queues[i])) {
					return
				}
			}
		}
	}
}

// readQueues reads queues of one vhost, and leaves one that is gone without a name.
func (c *Cluster) readQueues(p *pace, refs []api.QueueRef, into []core.QueueInfo) (group uint64) {
	clear(into)
	home, ok := c.o.VhostHome(refs[0].Vhost)
	if ok {
		c.look(p, home.Group, func(m *core.Machine) {
			for i, ref := range refs {
				into[i], _ = m.Queue(ref.Vhost, ref.Name)
			}
		})
	}
	return home.Group
}

// Queue is one queue's row.
func (c *Cluster) Queue(vhost, name string, spans api.Ranges) (api.Queue, bool) {
	for _, row := range c.QueuesAt([]api.QueueRef{{Name: name, Vhost: vhost}}, spans) {
		return row, true
	}
	return api.Queue{}, false
}

// queueRows answers what makes rows of queues; the rows of one listing are of the same moment.
func (c *Cluster) queueRows(spans api.Ranges) func(group uint64, q *core.QueueInfo) api.Queue {
	now := time.Now()
	members, online := c.memberNames()
	effective, headTimestamp := c.effectivePolicies(), c.headTimestamps()
	return func(group uint64, q *core.QueueInfo) api.Queue {
		row := c.queueRow(now, spans, group, q)
		row.EffectivePolicyDefinition, row.HeadMessageTimestamp = effective(q), headTimestamp(group, q)
		if row.Type == "quorum" {
			row.Leader, row.Members, row.Online = row.Node, members, online
			if row.DeliveryLimit = q.DeliveryLimit; q.DeliveryLimit < 0 {
				row.DeliveryLimit = "unlimited"
			}
		}
		if q.Stream != nil {
			row.Leader, row.Members, row.Online, row.Stream = row.Node, members, online, streamOf(q.Stream)
		}
		return row
	}
}

func streamOf(s *core.StreamInfo) *api.Stream {
	x := &api.Stream{Segments: s.Segments, FirstOffset: s.First, NextOffset: s.Next, FirstTimestamp: s.Since, Readers: map[string]int{}}
	for node, n := range s.Readers {
		x.Readers[api.NodeName(node)] = n
	}
	return x
}

func (c *Cluster) queueRow(now time.Time, spans api.Ranges, group uint64, q *core.QueueInfo) api.Queue {
	arguments := jsontable.Listed(q.Arguments)
	kind, _ := arguments["x-queue-type"].(string)
	if kind == "" {
		kind = "classic"
	}
	counts := totalCounts(uint64(q.Ready), uint64(q.Unacknowledged))
	whose := []subject{{"queue", q.Vhost, q.Name}}
	depths := c.rates.stats(now, spans.Lengths, whose, 0, counts)
	passed := queueCounts(&q.Counters)
	row := api.Queue{
		QueueBasics: api.QueueBasics{
			Name: q.Name, Vhost: q.Vhost, Type: kind, Durable: q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive,
			Arguments: arguments, State: "running", Node: c.leaderName(group), Policy: orNull(q.Policy), OperatorPolicy: orNull(q.OperatorPolicy),
		},
		QueueTotals: api.QueueTotals{
			Messages: uint64(q.Ready + q.Unacknowledged + q.Waiting), MessagesReady: uint64(q.Ready), MessagesUnacknowledged: uint64(q.Unacknowledged),
		},
		MessagesDetails: rateOf(depths, "messages"), MessagesReadyDetails: rateOf(depths, "messages_ready"),
		MessagesUnacknowledgedDetails: rateOf(depths, "messages_unacknowledged"),
		Consumers:                     q.Consumers, Paused: q.Paused, DeadLetters: q.LetterNext, MemoryBytes: q.MemoryBytes,
		QueueBytes: api.QueueBytes{
			MessageBytes: q.ReadyBytes + q.UnacknowledgedBytes, MessageBytesReady: q.ReadyBytes,
			MessageBytesUnacknowledged: q.UnacknowledgedBytes, MessageBytesPersistent: q.ReadyBytes + q.UnacknowledgedBytes,
		},
		SingleActiveConsumerTag: orNull(q.Active), MessageStats: c.rates.stats(now, spans.Rates, whose, afterTotals, passed[:]),
	}
	row.MessagesPersistent = row.Messages
	row.ConsumerCapacity, row.ConsumerUtilisation = consumerCapacity(q), consumerCapacity(q)
	row.IdleSince = c.rates.idleSince(now, whose[0], append(counts, passed[:]...))
	if row.Node == "" {
		row.State = "down"
	}
	return row
}

// memberNames are the nodes that keep what is in a queue: all.
func (c *Cluster) memberNames() (members, online []string) {
	for _, m := range c.Cluster().Members {
		name := api.NodeName(m.ID)
		members = append(members, name)
		if m.Running || m.ID == c.cfg.NodeID {
			online = append(online, name)
		}
	}
	return members, online
}

// leaderName is the node that leads a group, "" for none.
func (c *Cluster) leaderName(group uint64) string {
	if leader := c.groups.Status(group).Leader; leader != 0 {
		return api.NodeName(leader)
	}
	return ""
}

// Exchanges lists exchanges.
func (c *Cluster) Exchanges(vhost string) []api.Exchange {
	now := time.Now()
	return gather(c, vhost, c.exchanges, func(x core.ExchangeInfo) api.Exchange {
		return api.Exchange{
			Name: x.Name, Vhost: x.Vhost, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
			Arguments: jsontable.Listed(x.Arguments), Policy: orNull(x.Policy), OperatorPolicy: orNull(x.OperatorPolicy),
			MessageStats: c.rates.stats(now, api.Range{}, []subject{{"exchange", x.Vhost, x.Name}}, 0, exchangeCounts(&x.Counters)),
		}
	})
}

// orNull makes no name JSON's null.
func orNull(name string) *string {
	if name == "" {
		return nil
	}
	return &name
}

// Bindings lists bindings, those by which the default exchange reaches every queue included.
func (c *Cluster) Bindings(vhost string) []api.Binding {
	return gather(c, vhost, func(p *pace, vhost string) []core.BindingInfo {
		var list []core.BindingInfo
		for _, q := range c.queueNames(p, vhost) {
			list = append(list, core.BindingInfo{Vhost: vhost, Destination: q, ToQueue: true, Key: q})
		}
		return append(list, c.bindings(p, vhost)...)
	}, bindingRow)
}

func bindingRow(b core.BindingInfo) api.Binding {
	row := api.Binding{
		Source: b.Source, Vhost: b.Vhost, Destination: b.Destination, DestinationType: "exchange", RoutingKey: b.Key,
		Arguments: jsontable.Decode(b.Arguments), PropertiesKey: propertiesKeyOf(b.Key, b.Arguments),
	}
	if b.ToQueue {
		row.DestinationType = "queue"
	}
	return row
}

// Consumers lists consumers.
func (c *Cluster) Consumers(vhost string) []api.Consumer {
	return gather(c, vhost, c.consumers, func(x core.ConsumerInfo) api.Consumer {
		status, peer := "up", connectionRef(x.Connection)
		switch {
		case !x.Active:
			status = "waiting"
		case x.SingleActive:
			status = "single_active"
		}
		return api.Consumer{
			Reading:     (*api.Reading)(x.Reading),
			ConsumerTag: x.Tag, Queue: api.QueueRef{Name: x.Queue, Vhost: x.Vhost}, AckRequired: !x.NoAck, Exclusive: x.Exclusive,
			PrefetchCount: x.Prefetch, Active: x.Active, ActivityStatus: status, Arguments: jsontable.Listed(x.Arguments), TimeoutMillis: x.TimeoutMillis,
			ChannelDetails: api.ChannelRef{
				Name: channelName(x.Connection, x.Channel), ConnectionName: x.Connection, Node: api.NodeName(x.Node), Number: x.Channel, User: x.User,
				PeerHost: peer.PeerHost, PeerPort: peer.PeerPort,
			},
		}
	})
}

// Channels lists the channels of clients, those of the admin API's own sessions left out.
func (c *Cluster) Channels(vhost string) []api.Channel {
	clients := func(p *pace, vhost string) []core.ChannelInfo {
		return slices.DeleteFunc(c.channels(p, vhost), func(h core.ChannelInfo) bool { return h.Session.Connection == adminSessionName })
	}
	return gather(c, vhost, clients, func(h core.ChannelInfo) api.Channel {
		s := &h.Session
		return api.Channel{
			Name: channelName(s.Connection, h.Number), Number: h.Number, Node: api.NodeName(s.Node), User: s.User, UserWhoPerformedAction: s.User,
			Owner: s.Owner, Vhost: s.Vhost, State: "running", Confirm: h.Confirm, Transactional: h.Tx, PrefetchCount: h.Prefetch,
			GlobalPrefetchCount: h.GlobalPrefetch, ConsumerCount: h.Consumers, MessagesUnacknowledged: h.Unacknowledged,
			MessagesUncommitted: h.PendingPublishes, AcksUncommitted: h.PendingSettles, ConnectionDetails: connectionRef(s.Connection),
		}
	})
}

// channelName is what listings call a channel.
func channelName(connection string, number uint16) string {
	return fmt.Sprintf("%s (%d)", connection, number)
}

// connectionRef reads the client's address off a connection's name, "peer -> local".
func connectionRef(connection string) api.ConnectionRef {
	peer, _, _ := strings.Cut(connection, " -> ")
	host, port := HostPort(peer)
	return api.ConnectionRef{Name: connection, PeerHost: host, PeerPort: port}
}
