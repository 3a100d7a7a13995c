package migration

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core/message"
)

// Catalog returns one of a vhost's listings, as the JSON of RabbitMQ's management API.
type Catalog func(ctx context.Context, listing Listing) ([]byte, error)

// Listing is the path of a listing, with VHOST in place of the vhost's name.
type Listing string

// The listings that a migration reads. Without statistics, RabbitMQ's listing of a vhost's connections is empty, and only
// that of all vhosts is not.
const (
	Queues Listing = "/api/queues/VHOST?enable_queue_totals=true&columns=name,type,state,durable,auto_delete,exclusive,arguments," +
		"effective_policy_definition,node,consumers,messages,messages_ready,message_bytes_ready"
	Exchanges  Listing = "/api/exchanges/VHOST?columns=name,type,durable,auto_delete,internal,arguments,policy,messages_delayed"
	Bindings   Listing = "/api/bindings/VHOST"
	Clients    Listing = "/api/connections?columns=name,vhost,user,protocol,client_properties"
	Parameters Listing = "/api/parameters?columns=vhost,component,name"
	Policies   Listing = "/api/policies/VHOST"
	Nodes      Listing = "/api/nodes?columns=name,running"
)

// CatalogAt returns the Catalog of a vhost at a management API.
func CatalogAt(get func(ctx context.Context, path string) ([]byte, error), vhost string) Catalog {
	return func(ctx context.Context, l Listing) ([]byte, error) {
		return get(ctx, strings.Replace(string(l), "VHOST", url.PathEscape(vhost), 1))
	}
}

func (c Catalog) read(ctx context.Context, l Listing, rows any) error {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	text, err := c(ctx, l)
	if err == nil && json.Unmarshal(text, rows) != nil {
		path, _, _ := strings.Cut(string(l), "?")
		return fmt.Errorf("the response to %s is not a listing of RabbitMQ's management API", path)
	}
	return err
}

// table is an AMQP table as JSON with sorted keys, or "" if it is empty. Equal tables have equal texts.
type table string

// Void is the text that RabbitMQ's API has for a void argument, with which a binding matches a header's presence.
const Void = "undefined"

// UnmarshalJSON implements json.Unmarshaler. RabbitMQ writes some empty tables as [].
func (t *table) UnmarshalJSON(text []byte) error {
	var object map[string]any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if len(text) <= len("{}") || d.Decode(&object) != nil || len(object) == 0 {
		return nil
	}
	for key, value := range object {
		if value == Void {
			object[key] = nil
		}
	}
	sorted, err := json.Marshal(object)
	*t = table(sorted)
	return err
}

func (t table) has(key string) bool { return strings.Contains(string(t), `"`+key+`":`) }

func (t table) decode() (amqp.Table, error) {
	var object map[string]json.RawMessage
	_ = json.Unmarshal([]byte(t), &object) // fails only for the empty table
	encoded, err := jsontable.Encode(object)
	fields, _ := message.ParseTable(encoded)
	return bridge.ClientValue(fields).(amqp.Table), err
}

// queue is a row of a listing. RabbitMQ's counts are some seconds old.
type queue struct {
	Name, Type, State  string
	Node               string
	Durable, Exclusive bool
	AutoDelete         bool `json:"auto_delete"`
	Arguments          table
	Policy             table `json:"effective_policy_definition"`
	Consumers          *int  // nil if the broker has no statistics of the queue
	Messages           int
	Ready              int  `json:"messages_ready"`
	ReadyBytes         *int `json:"message_bytes_ready"`
}

// private reports whether the queue cannot be declared under its name at the other broker. That of an
// MQTT session is private, because each broker declares it in its own way.
func (q *queue) private() bool {
	return q.Exclusive || strings.HasPrefix(q.Name, "amq.") || q.ofMQTT()
}

func (q *queue) ofMQTT() bool { return strings.HasPrefix(q.Name, "mqtt-subscription-") }

// lasting reports whether the queue may outlast a restart of its broker. Understudy lists that of an MQTT
// session as exclusive.
func (q *queue) lasting() bool { return q.Durable && (!q.Exclusive || q.ofMQTT()) }

func (q *queue) expires() bool { return q.Arguments.has("x-expires") || q.Policy.has("expires") }

// temporary reports whether the broker deletes the queue when it is no longer used.
func (q *queue) temporary() bool { return q.AutoDelete || q.expires() }

// ordered reports whether the broker chooses among the queue's consumers to keep an order.
func (q *queue) ordered() bool {
	return strings.Contains(string(q.Arguments), `"x-single-active-consumer":true`) || q.Arguments.has("x-message-group-key")
}

func (q *queue) mayHaveConsumers() bool { return q.Consumers == nil || *q.Consumers > 0 }

type exchange struct {
	Name, Type        string
	Durable, Internal bool
	AutoDelete        bool `json:"auto_delete"`
	Arguments         table
	Policy            string // its name
	Delayed           int    `json:"messages_delayed"`
}

type binding struct {
	Source, Destination string
	Kind                string `json:"destination_type"`
	Key                 string `json:"routing_key"`
	Arguments           table
}

const toQueue = "queue"

func (b binding) String() string {
	return fmt.Sprintf("the binding of %s '%s' to exchange '%s'", b.Kind, b.Destination, b.Source)
}

// DelayedPrefix starts the names of the objects in which returned delayed messages wait at RabbitMQ.
const DelayedPrefix = "understudy.delayed."

// IsScaffolding reports whether a queue or an exchange only serves a migration.
func IsScaffolding(name string) bool {
	return strings.HasPrefix(name, OwnPrefix) || strings.HasPrefix(name, DelayedPrefix) || bridge.IsMovedExchange(name)
}

// isPlumbing reports whether an exchange or a queue serves a bridge or the broker's own reports. It has a
// meaning only at its broker.
func isPlumbing(name string) bool {
	return IsScaffolding(name) || strings.HasPrefix(name, "federation: ") ||
		strings.HasPrefix(name, "amq.rabbitmq.") || name == "amq.session"
}

// topology is a vhost's exchanges, queues and bindings at one broker.
type topology struct {
	queues    map[string]*queue
	exchanges map[string]*exchange
	bindings  map[binding]bool
	byQueue   map[string][]binding // as listed, without later changes
	listed    map[binding]bool     // all bindings, also those of the default exchange
}

func newTopology() *topology {
	return &topology{map[string]*queue{}, map[string]*exchange{}, map[binding]bool{}, map[string][]binding{}, map[binding]bool{}}
}

// topology reads the bindings first, so that it has both ends of each that still exists.
func (c Catalog) topology(ctx context.Context) (*topology, error) {
	var (
		bindings  []binding
		queues    []queue
		exchanges []exchange
	)
	if err := c.read(ctx, Bindings, &bindings); err != nil {
		return nil, err
	}
	if err := c.read(ctx, Queues, &queues); err != nil {
		return nil, err
	}
	if err := c.read(ctx, Exchanges, &exchanges); err != nil {
		return nil, err
	}
	t := newTopology()
	for i := range queues {
		t.queues[queues[i].Name] = &queues[i]
	}
	for i, x := range exchanges {
		if x.Name != "" && !isPlumbing(x.Name) {
			t.exchanges[x.Name] = &exchanges[i]
		}
	}
	for _, b := range bindings {
		t.listed[b] = true
		if !t.hasEnds(b) {
			continue
		}
		t.bindings[b] = true
		if b.Kind == toQueue {
			t.byQueue[b.Destination] = append(t.byQueue[b.Destination], b)
		}
	}
	return t, nil
}

func (t *topology) hasEnds(b binding) bool {
	if b.Kind == toQueue {
		return t.exchanges[b.Source] != nil && t.queues[b.Destination] != nil
	}
	return t.exchanges[b.Source] != nil && t.exchanges[b.Destination] != nil
}

// half returns the queue of that name if it can be one of two halves, and otherwise nil.
func (t *topology) half(name string) *queue {
	q := t.queues[name]
	if q == nil || q.private() || q.Type == "stream" || isPlumbing(name) || bridge.IsSetAside(name) {
		return nil
	}
	return q
}

// assumed returns the topology that stands in for the other broker's while that cannot be read.
func (t *topology) assumed() *topology {
	other := &topology{queues: map[string]*queue{}}
	for name := range t.queues {
		if q := t.half(name); q != nil {
			other.queues[name] = &queue{Name: name, AutoDelete: q.AutoDelete, Consumers: new(0)}
		}
	}
	return other
}
