package management

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/replication"
)

func (c *Cluster) vhostsToList(vhost string) []string {
	if vhost == "" {
		return c.VhostNames()
	}
	return []string{vhost}
}

// QueuesAt yields the row of each queue in refs that exists, with its index in refs. It reads the
// queues lazily, in portions.
func (c *Cluster) QueuesAt(refs []api.QueueRef, spans api.Ranges) iter.Seq2[int, api.Queue] {
	return func(yield func(int, api.Queue) bool) {
		row, p := c.queueRows(spans), newPace()
		x := detailsRequest{Spans: spans, HeadBytes: headBytesMax}
		limit := rowsAtOnce
		if spans != (api.Ranges{}) {
			limit = sampledAtOnce
		}
		for from, to := 0, 0; from < len(refs); from = to {
			x.Vhost = refs[from].Vhost
			x.Names = nil
			for ; to < len(refs) && to-from < limit && refs[to].Vhost == x.Vhost; to++ {
				x.Names = append(x.Names, refs[to].Name)
			}
			home, _ := c.accounts.Vhost(x.Vhost)
			queues := summed(c, x.Vhost, func(f *Cluster) []detailedQueue { return askPaced(f, p, x.Vhost, queueDetails, x) },
				func(q *detailedQueue) string { return q.Name }, (*detailedQueue).add)
			for i := range queues {
				x.HeadBytes -= queues[i].HeadBytes
				if queues[i].Name != "" && !yield(from+i, row(home.Group, &queues[i])) {
					return
				}
			}
		}
	}
}

// Queue returns the row of a queue, and whether the queue exists.
func (c *Cluster) Queue(vhost, name string, spans api.Ranges) (api.Queue, bool) {
	for _, row := range c.QueuesAt([]api.QueueRef{{Name: name, Vhost: vhost}}, spans) {
		return row, true
	}
	return api.Queue{}, false
}

// queueRows returns a function that builds the rows of one listing of queues, all with the same
// timestamp.
func (c *Cluster) queueRows(spans api.Ranges) func(group uint64, q *detailedQueue) api.Queue {
	now := time.Now()
	effective := c.effectivePolicies()
	replicas := c.replicaNames()
	return func(group uint64, q *detailedQueue) api.Queue {
		row := c.queueRow(now, spans, group, q)
		row.EffectivePolicyDefinition = effective(&q.QueueInfo)
		if q.Head.OK {
			row.HeadMessageTimestamp = new(q.Head.Value)
		}
		if row.Type == "quorum" || q.Stream != nil {
			row.Leader = row.Node
			row.Members, row.Online = replicas(group)
		}
		if row.Type == "quorum" {
			if row.DeliveryLimit = q.DeliveryLimit; q.DeliveryLimit < 0 {
				row.DeliveryLimit = "unlimited"
			}
		}
		if q.Stream != nil {
			row.Stream = streamOf(q.Stream)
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

func (c *Cluster) queueRow(now time.Time, spans api.Ranges, group uint64, q *detailedQueue) api.Queue {
	arguments := jsontable.Listed(q.Arguments)
	kind, _ := arguments["x-queue-type"].(string)
	passed := rates.QueueCounts(&q.Counters)
	row := api.Queue{
		QueueBasics: api.QueueBasics{
			Name:           q.Name,
			Vhost:          q.Vhost,
			Type:           cmp.Or(kind, "classic"),
			Durable:        q.Durable,
			AutoDelete:     q.AutoDelete,
			Exclusive:      q.Exclusive,
			Arguments:      arguments,
			State:          "running",
			Node:           c.leaderName(group),
			Policy:         orNull(q.Policy),
			OperatorPolicy: orNull(q.OperatorPolicy),
		},
		QueueTotals: api.QueueTotals{
			Messages:               uint64(q.Ready + q.Unacknowledged + q.Waiting),
			MessagesReady:          uint64(q.Ready),
			MessagesUnacknowledged: uint64(q.Unacknowledged),
		},
		Consumers: q.Consumers, Paused: q.Paused, DeadLetters: q.LetterNext, MemoryBytes: q.MemoryBytes,
		QueueBytes: api.QueueBytes{
			MessageBytes: q.ReadyBytes + q.UnacknowledgedBytes, MessageBytesReady: q.ReadyBytes,
			MessageBytesUnacknowledged: q.UnacknowledgedBytes, MessageBytesPersistent: q.ReadyBytes + q.UnacknowledgedBytes,
		},
		SingleActiveConsumerTag: orNull(q.Active), MessageStats: rates.Stats(now, spans.Rates, passed[:], q.Passed),
	}
	row.MessagesDetails, row.MessagesReadyDetails, row.MessagesUnacknowledgedDetails = rates.TotalDetails(now, spans.Lengths, q.Depths)
	row.MessagesPersistent = row.Messages
	row.ConsumerCapacity = float64(telemetry.ConsumerCapacity(&q.QueueInfo))
	row.ConsumerUtilisation = row.ConsumerCapacity
	row.Fragments = q.Fragments
	row.MessageGroups = messageGroupCounts(q.Groups)
	row.IdleSince = q.IdleSince
	row.Waiting = cmp.Or(limits.DeadLetterWork.ReasonIf(q.HeldBack > 0), limits.DeadLetterBacklog.ReasonIf(q.LettersPaused))
	if row.Node == "" {
		row.State = "down"
	}
	return row
}

// replicaNames returns a function for one listing, which returns the nodes that have a replica of a
// group, and those of them that run.
func (c *Cluster) replicaNames() func(group uint64) (members, online []string) {
	nodes := sync.OnceValue(func() []api.Member { return c.Cluster().Members })
	known := map[uint64][2][]string{}
	return func(group uint64) (members, online []string) {
		if x, ok := known[group]; ok {
			return x[0], x[1]
		}
		status := c.groups.Status(group)
		for _, m := range nodes() {
			if !hasReplica(&status, m.ID) {
				continue
			}
			name := api.NodeName(m.ID)
			members = append(members, name)
			if m.Running || m.ID == c.groups.Self() {
				online = append(online, name)
			}
		}
		known[group] = [2][]string{members, online}
		return members, online
	}
}

// hasReplica reports whether a node is a voter or a learner of a group.
func hasReplica(s *replication.Status, node uint64) bool {
	return slices.Contains(s.Voters, node) || slices.Contains(s.Learners, node)
}

// leaderName returns the name of a group's leader, or "" if there is none.
func (c *Cluster) leaderName(group uint64) string {
	if leader := c.groups.Status(group).Leader; leader != 0 {
		return api.NodeName(leader)
	}
	return ""
}

// Exchanges lists exchanges. Like the following listings, it may omit the rows outside a selection.
func (c *Cluster) Exchanges(vhost string, of core.Selection) []api.Exchange {
	c = c.of(of)
	now := time.Now()
	rated := func(p *pace, vhost string) []ratedExchange {
		return summed(c, vhost, func(f *Cluster) []ratedExchange { return all(f, p, vhost, listExchangeRates) },
			func(x *ratedExchange) string { return x.Name }, func(sum, x *ratedExchange) {
				addExchange(&sum.ExchangeInfo, &x.ExchangeInfo)
				sum.Passed = rates.AddTrends(sum.Passed, x.Passed)
			})
	}
	return gather(c, vhost, rated, func(x ratedExchange) api.Exchange {
		row := api.Exchange{
			Name: x.Name, Vhost: x.Vhost, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
			Arguments: jsontable.Listed(x.Arguments), Policy: orNull(x.Policy), OperatorPolicy: orNull(x.OperatorPolicy),
			MessageStats: rates.Stats(now, api.Range{}, rates.ExchangeCounts(&x.Counters), x.Passed),
		}
		if x.Type == "x-delayed-message" {
			row.MessagesDelayed = new(x.Delayed)
		}
		return row
	})
}

var listExchangeRates = groups.NewServedListing[string, ratedExchange]("exchange-rates")

type ratedExchange struct {
	core.ExchangeInfo
	Passed []rates.Trend // one trend for each of rates.ExchangeCounts
}

func (c *Cluster) readExchangeRates(r *groups.Replica, vhost string, at *core.Place, limit int) ([]ratedExchange, error) {
	var part []core.ExchangeInfo
	err := c.view(r, func(m *core.View) { part = m.Exchanges(vhost, at, limit) })
	rows := make([]ratedExchange, len(part))
	now := time.Now()
	for i, x := range part {
		rows[i] = ratedExchange{
			x, c.meter.Trends(now, api.Range{}, []rates.Subject{rates.Exchange(r.ID, vhost, x.Name)}, 0, rates.ExchangeCounts(&x.Counters)),
		}
	}
	return rows, err
}

// orNull returns nil for an empty name, so that JSON has null.
func orNull(name string) *string {
	if name == "" {
		return nil
	}
	return &name
}

// Bindings lists bindings, those by which the default exchange reaches every queue included.
func (c *Cluster) Bindings(vhost string, of core.Selection) []api.Binding {
	c = c.of(of)
	return gather(c, vhost, func(p *pace, vhost string) (list []core.BindingInfo) {
		if of.Kind == core.ToExchange || (of.Kind == core.OfExchange && of.Name != "") {
			return c.bindings(p, vhost)
		}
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
		UniqueKey: uniqueKeyOf(b.Key, b.Arguments),
	}
	if b.ToQueue {
		row.DestinationType = "queue"
	}
	return row
}

// Consumers lists consumers.
func (c *Cluster) Consumers(vhost string, of core.Selection) []api.Consumer {
	return gather(c, vhost, c.of(of).consumers, func(x core.ConsumerInfo) api.Consumer {
		status := "up"
		switch {
		case x.Suspended:
			status = "timed_out"
		case !x.Active:
			status = "waiting"
		case x.SingleActive:
			status = "single_active"
		}
		return api.Consumer{
			Reading:        (*api.Reading)(x.Reading),
			ConsumerTag:    x.Tag,
			Queue:          api.QueueRef{Name: x.Queue, Vhost: x.Vhost},
			AckRequired:    !x.NoAck,
			Exclusive:      x.Exclusive,
			PrefetchCount:  x.Prefetch,
			Active:         x.Active,
			ActivityStatus: status,
			Arguments:      jsontable.Listed(x.Arguments),
			TimeoutMillis:  x.TimeoutMillis,
			ChannelDetails: channelRef(x.Connection, x.Channel, x.Node, x.User),
		}
	})
}

// Channels lists the channels of clients, those of the admin API's own sessions left out.
func (c *Cluster) Channels(vhost string, of core.Selection) []api.Channel {
	c = c.of(of)
	clients := func(p *pace, vhost string) []core.ChannelInfo {
		return slices.DeleteFunc(c.channels(p, vhost), func(h core.ChannelInfo) bool { return api.IsAdminSession(h.Session.Connection) })
	}
	return gather(c, vhost, clients, func(h core.ChannelInfo) api.Channel {
		s := &h.Session
		return api.Channel{
			Name:                   channelName(s.Connection, h.Number),
			Number:                 h.Number,
			Node:                   api.NodeName(s.Node),
			User:                   s.User,
			UserWhoPerformedAction: s.User,
			Owner:                  s.Owner,
			Vhost:                  s.Vhost,
			State:                  "running",
			Confirm:                h.Confirm,
			Transactional:          h.Tx,
			PrefetchCount:          h.Prefetch,
			GlobalPrefetchCount:    h.GlobalPrefetch,
			ConsumerCount:          h.Consumers,
			MessagesUnacknowledged: h.Unacknowledged,
			MessagesUncommitted:    h.PendingPublishes,
			AcksUncommitted:        h.PendingSettles,
			ConnectionDetails:      connectionRef(s.Connection),
		}
	})
}

// CountChannels counts the rows of Channels in some vhosts, of the users who match.
func (c *Cluster) CountChannels(vhosts []string, match func(user, owner string) bool) (count int) {
	p := newPace()
	for _, vhost := range vhosts {
		for _, h := range c.channels(p, vhost) {
			if s := &h.Session; !api.IsAdminSession(s.Connection) && match(s.User, s.Owner) {
				count++
			}
		}
	}
	return count
}

// channelName returns a channel's name in listings.
func channelName(connection string, number uint16) string {
	return fmt.Sprintf("%s (%d)", connection, number)
}

// connectionRef reads the client's address off a connection's name, "peer -> local".
func connectionRef(connection string) api.ConnectionRef {
	peer, _, _ := strings.Cut(connection, " -> ")
	host, port := HostPort(peer)
	return api.ConnectionRef{Name: connection, PeerHost: host, PeerPort: port}
}

func channelRef(connection string, number uint16, node uint64, user string) api.ChannelRef {
	peer := connectionRef(connection)
	return api.ChannelRef{
		Name:           channelName(connection, number),
		ConnectionName: connection,
		Node:           api.NodeName(node),
		Number:         number,
		User:           user,
		PeerHost:       peer.PeerHost,
		PeerPort:       peer.PeerPort,
	}
}
