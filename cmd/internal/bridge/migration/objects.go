package migration

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// This file presents a topology to package agreed.

// digests saves the work of a digest, because most objects have the same settings.
type digests map[settings]agreed.Digest

type settings struct {
	kind                          string
	durable, autoDelete, internal bool
	arguments                     table
}

func (d digests) of(s settings) agreed.Digest {
	if d[s] == 0 {
		arguments := map[string]json.RawMessage{}
		_ = json.Unmarshal([]byte(s.arguments), &arguments) // fails only for the empty table
		delete(arguments, "x-queue-type")                   // some versions add it
		d[s] = agreed.DigestOf(s.kind, s.durable, s.autoDelete, s.internal, arguments)
	}
	return d[s]
}

func queueObject(name string) agreed.Object { return agreed.Object{Kind: agreed.Queue, Name: name} }
func exchangeObject(name string) agreed.Object {
	return agreed.Object{Kind: agreed.Exchange, Name: name}
}

func (b binding) object() agreed.Object {
	return agreed.Object{
		Kind: agreed.Binding, Name: b.Destination, Exchange: b.Source,
		DestinationKind: b.Kind, RoutingKey: b.Key, Arguments: string(b.Arguments),
	}
}

// objects returns the definitions that both brokers can have.
func (t *topology) objects() agreed.Objects {
	all, known := agreed.Objects{}, digests{}
	for name, q := range t.queues {
		if !q.private() && !isPlumbing(name) {
			all[queueObject(name)] = known.of(settings{durable: q.Durable, autoDelete: q.AutoDelete, arguments: q.Arguments})
		}
	}
	for name, x := range t.exchanges {
		if !strings.HasPrefix(name, "amq.") {
			all[exchangeObject(name)] = known.of(settings{x.Type, x.Durable, x.AutoDelete, x.Internal, x.Arguments})
		}
	}
	for b := range t.bindings {
		if b.Kind != toQueue || all[queueObject(b.Destination)] != 0 {
			all[b.object()] = known.of(settings{})
		}
	}
	return all
}

// Objects returns a vhost's definitions at both brokers, from their exports.
func Objects(there, here *api.Definitions, vhost string) (atRabbitMQ, inCluster agreed.Objects) {
	atRabbitMQ, inCluster = agreed.Access(there, here, vhost, vhost)
	maps.Copy(atRabbitMQ, exported(there, vhost).objects())
	maps.Copy(inCluster, exported(here, vhost).objects())
	return atRabbitMQ, inCluster
}

// exported returns the topology of a vhost in an export.
func exported(d *api.Definitions, vhost string) *topology {
	t := newTopology()
	for _, q := range d.Queues {
		if q.Vhost == vhost {
			t.queues[q.Name] = &queue{
				Name: q.Name, Durable: bool(q.Durable), AutoDelete: bool(q.AutoDelete), Arguments: tableOf(q.Arguments),
			}
		}
	}
	for _, x := range d.Exchanges {
		if x.Vhost == vhost && x.Name != "" && !isPlumbing(x.Name) {
			t.exchanges[x.Name] = &exchange{
				Type: x.Type, Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Internal: bool(x.Internal),
				Arguments: tableOf(x.Arguments),
			}
		}
	}
	for _, b := range d.Bindings {
		if b.Vhost == vhost && !isPlumbing(b.Source) && !isPlumbing(b.Destination) {
			t.bindings[binding{b.Source, b.Destination, b.DestinationType, b.RoutingKey, tableOf(b.Arguments)}] = true
		}
	}
	return t
}

// Arguments returns a binding's arguments as agreed.Object has them.
func Arguments(arguments map[string]json.RawMessage) string { return string(tableOf(arguments)) }

func tableOf(arguments map[string]json.RawMessage) (t table) {
	text, _ := json.Marshal(arguments) // they were decoded from JSON
	_ = t.UnmarshalJSON(text)
	return t
}
