package management

import (
	"bytes"
	"encoding/json"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// Listings of a vhost.
var (
	listQueues     = groups.NewListing("queues", (*core.View).Queues)
	listQueueNames = groups.NewListing("queue-names", (*core.View).QueueNames)
	listExchanges  = groups.NewListing("exchanges", (*core.View).Exchanges)
	listBindings   = groups.NewListing("bindings", (*core.View).Bindings).PerReplica()
	listConsumers  = groups.NewListing("consumers", (*core.View).Consumers)
	listChannels   = groups.NewListing("channels", (*core.View).Channels)
	listSessions   = groups.NewListing("sessions", (*core.View).Sessions)
	listBindingsTo = groups.NewListing("bindings-to", func(m *core.View, x destination, at *core.Place, limit int) []core.BindingInfo {
		return m.BindingsTo(x.Vhost, x.Name, x.Queue, at, limit)
	}).PerReplica()
	listDeliveries = groups.NewListing("deliveries", func(m *core.View, x heldIn, at *core.Place, limit int) []core.DeliveryInfo {
		return m.Deliveries(x.Vhost, x.Held, at, limit)
	})
)

// Lookups in a vhost.
var (
	policiesOf  = groups.NewQuery("policies", (*core.View).Policies)
	lastMessage = groups.NewQuery("last-message", (*core.View).LastMessage)
	vhostByName = groups.NewQuery("vhost", func(m *core.View, name string) groups.Found[core.VhostInfo] {
		return groups.Find(m.Vhost(name))
	})
	vhostByID = groups.NewQuery("held-vhost", func(m *core.View, id string) groups.Found[core.HeldVhost] {
		return groups.Find(m.HeldVhost(id))
	})
	sessionOf = groups.NewQuery("owned-session", func(m *core.View, x sessionName) groups.Found[core.SessionInfo] {
		return groups.Find(m.OwnedSession(x.Vhost, x.User, x.Owner, x.ID))
	})
	parameterOf = groups.NewQuery("parameter", func(m *core.View, x parameterName) groups.Found[bridge.Bridge] {
		return groups.Find(bridge.FindStored(m, x.Vhost, x.Component, x.Name))
	})
	parametersOf = groups.NewQuery("parameters", func(m *core.View, vhost string) (list []bridge.Bridge) {
		for _, p := range m.VhostParameters(vhost) {
			if bridge.Known(p.Component) {
				list = append(list, bridge.Stored(m, p))
			}
		}
		return list
	})
	readyMessages = groups.NewQuery("ready-messages", func(m *core.View, x messageRange) []core.MessageInfo {
		list, _, _ := m.Messages(x.Vhost, x.Queue, x.From, x.Count)
		return list
	})
	waitingLetters = groups.NewQuery("waiting-letters", func(m *core.View, x core.HoldingSearch) (found lettersFound) {
		var ok bool
		found.List, found.Next, ok = m.Holdings(x, rowsAtOnce)
		found.More = ok && !found.Next.Ended
		return found
	})
	routeOf = groups.NewQuery("route", func(m *core.View, x unrouted) (r route) {
		var err error
		if r.Way, err = m.Explain(x.Vhost, x.Record); err != nil {
			r.Error = err.Error()
		}
		return r
	})
	hasStreams = groups.NewQuery("has-streams", func(m *core.View, _ struct{}) (some bool) {
		m.Streams(func(uint64, [][2]uint64) { some = true })
		return some
	})
)

// Only nodes of 0.7.0 ask this query, before they change a vhost of which they have no replica.
var _ = groups.NewQuery("level", func(m *core.View, _ struct{}) uint64 { return m.Level() })

type (
	lettersFound struct {
		List []core.Holding
		Next core.HoldingPlace
		More bool
	}
	destination struct {
		Vhost, Name string
		Queue       bool
	}
	heldIn struct {
		Vhost string
		Held  core.Held
	}
	sessionName   struct{ Vhost, User, Owner, ID string }
	parameterName struct{ Vhost, Component, Name string }
	messageRange  struct {
		Vhost, Queue string
		From, Count  int
	}
	unrouted struct {
		Vhost  string
		Record []byte
	}
	route struct {
		Way   core.WayInfo
		Error string
	}
)

// serveQueries answers the queries that need a replica's log or its node's samples. A node samples
// only its own replicas, so rates are computed where the replica is.
func (c *Cluster) serveQueries() {
	queueDetails.Serve(c.groups, c.readQueueDetails)
	listQueueNumbers.Serve(c.groups, c.readQueueNumbers)
	listExchangeRates.Serve(c.groups, c.readExchangeRates)
	vhostTotals.Serve(c.groups, c.readVhostTotals)
	groupHistory.Serve(c.groups, c.readGroupHistory)
	offsetAt.Serve(c.groups, c.findOffset)
	peekAt.Serve(c.groups, c.peekQueue)
	messageGroupsAt.Serve(c.groups, c.readMessageGroups)
	retainedAt.Serve(c.groups, c.readRetained)
	holdingsAt.Serve(c.groups, c.readHoldings)
}

// asJSON carries a value with fields of any type between nodes. They arrive as JSON's types.
type asJSON[T any] struct{ value T }

// MarshalBinary implements encoding.BinaryMarshaler.
func (x asJSON[T]) MarshalBinary() ([]byte, error) { return json.Marshal(x.value) }

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (x *asJSON[T]) UnmarshalBinary(b []byte) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return d.Decode(&x.value)
}
