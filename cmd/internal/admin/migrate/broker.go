package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// broker is the state of a running broker of either kind, as its management API shows it.
type broker struct {
	overview
	version     version
	file        *definitions.File
	definitions *api.Definitions // those of file
	policies    policyIndex
	plugins     []string
	queues      []queue
	connections []connection
	consumers   []consumer
	// unlisted says why the consumers are unknown. RabbitMQ lists none if its statistics are off.
	unlisted error
}

// builtInExchanges are in each vhost of RabbitMQ, and in no export.
var builtInExchanges = []string{"amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic", "amq.rabbitmq.trace"}

type overview struct {
	Version       string  `json:"rabbitmq_version"`
	Cluster       string  `json:"cluster_name"`
	ExchangeTypes []named `json:"exchange_types"`
}

type named struct{ Vhost, Name string }

func (n named) String() string { return called(n.Name, n.Vhost) }

type consumer struct {
	Queue     named
	Tag       string `json:"consumer_tag"`
	Exclusive bool
	Arguments object
}

func readBroker(get Get) (*broker, error) {
	const columns = "name,vhost,type,durable,exclusive,auto_delete,arguments,effective_policy_definition," +
		"consumers,messages,message_bytes,message_stats.get,message_stats.get_no_ack,message_stats.get_empty"
	var nodes []struct {
		Plugins []string `json:"enabled_plugins"`
	}
	b := &broker{}
	text, err := get("/api/definitions")
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		into(get, "/api/overview", &b.overview),
		into(get, "/api/nodes", &nodes),
		into(get, "/api/connections", &b.connections),
		into(get, "/api/queues?enable_queue_totals=true&columns="+columns, &b.queues))
	if err != nil {
		return nil, err
	}
	if b.file, err = definitions.Read("", definitions.Source{Text: text}); err != nil {
		return nil, fmt.Errorf("its definitions cannot be read: %w", err)
	}
	b.unlisted = into(get, "/api/consumers", &b.consumers)
	b.discountMigrations()
	b.version = parseVersion(b.Version)
	b.definitions = &b.file.Definitions
	b.policies = indexPolicies(b.definitions)
	for _, n := range nodes {
		b.plugins = append(b.plugins, n.Plugins...)
	}
	for i, q := range b.queues {
		if q.Policy == nil { // the queue has no statistics
			b.queues[i].Policy = b.policies.keysFor(&q)
		}
	}
	return b, nil
}

// discountMigrations keeps the queues and consumers of a running migration from counting as an application's.
func (b *broker) discountMigrations() {
	isOwn := func(q queue) bool { return strings.HasPrefix(q.Name, migration.OwnPrefix) }
	migrating := map[string]bool{}
	for _, q := range b.queues {
		migrating[q.Vhost] = migrating[q.Vhost] || isOwn(q)
	}
	b.queues = slices.DeleteFunc(b.queues, isOwn)
	applications := map[named]int{}
	for _, c := range b.consumers {
		if !bridge.IsTransferTag(c.Tag) {
			applications[c.Queue]++
		}
	}
	for i := range b.queues {
		q := &b.queues[i]
		q.migrating = migrating[q.Vhost]
		q.applications = q.Consumers
		if q.migrating && b.unlisted == nil {
			q.applications = applications[named{q.Vhost, q.Name}]
		}
	}
}

// hasPlugin reports whether a plugin is enabled, by itself or by one that needs it.
func (b *broker) hasPlugin(name string) bool {
	return api.Enables(b.plugins, name) || slices.Contains(b.plugins, name+"_management")
}
