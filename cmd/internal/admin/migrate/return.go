package migrate

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// Return says what would block, or change with, a return from this cluster to a running RabbitMQ.
type Return struct {
	Version    string    `json:"version"` // RabbitMQ's version
	InTheWay   []Finding `json:"in_the_way"`
	Differs    []Finding `json:"differs"`
	NotCarried []Finding `json:"not_carried"`
	Caveats    []Finding `json:"caveats"`
	Unseen     []Finding `json:"unseen"`

	export api.Definitions
}

// Definitions returns this cluster's definitions in a form that the RabbitMQ accepts. They have password hashes.
func (r *Return) Definitions() ([]byte, error) { return json.MarshalIndent(r.export, "", " ") }

// returning is the state of CheckReturn.
type returning struct {
	Return
	here, there *broker
	// ends has the queues and exchanges that RabbitMQ will have, to which bindings may refer.
	ends    map[api.Defined]bool
	remarks []*remark
}

// remark is a finding about any number of objects.
type remark struct {
	list         *[]Finding
	what, effect string
	such         string
	n            int
}

// CheckReturn compares this cluster with a running RabbitMQ, and prepares the definitions for it.
func CheckReturn(here, there Get) (_ *Return, err error) {
	r := &returning{ends: map[api.Defined]bool{}}
	if r.here, err = readBroker(here); err != nil {
		return nil, fmt.Errorf("this cluster: %w", err)
	}
	if r.there, err = readBroker(there); err != nil {
		return nil, fmt.Errorf("RabbitMQ: %w", err)
	}
	var exchanges []named
	var sessions []api.Session
	if err := into(there, "/api/exchanges?columns=name,vhost", &exchanges); err != nil {
		return nil, fmt.Errorf("RabbitMQ: %w", err)
	}
	if err := into(here, "/api/sessions", &sessions); err != nil {
		return nil, fmt.Errorf("this cluster: %w", err)
	}
	for _, x := range exchanges {
		r.ends[x.as(kindExchange)] = true
	}
	r.Version = r.there.Version
	r.InTheWay = append(r.here.findUsages(r.missingFeatures()), r.here.filledStreams()...)
	r.Differs = append(r.here.findUsages(r.otherRules()), r.there.unknownVersion()...)
	r.InTheWay = append(r.InTheWay, append(r.here.refusedRetries(), r.there.crowdedVhosts()...)...)
	r.NotCarried = r.here.notCarried()
	r.Caveats = r.here.findSplits(caveats)
	r.Unseen = unseen
	for _, s := range sessions {
		if bridge.OwnsSession(s.ID) {
			continue
		}
		r.differ("session with a name", called(s.ID, s.Vhost),
			"RabbitMQ resumes no session and drops no resent message: remove the sidecars")
	}
	r.exportAll()
	if err := r.keepRabbitMQsChanges(here); err != nil {
		return nil, err
	}
	r.findDeleted()
	for _, x := range r.remarks {
		*x.list = append(*x.list, finding(some(x.n, x.what, x.such), x.effect))
	}
	return &r.Return, nil
}

func (r *returning) block(what string, object any, remedy string) {
	r.add(&r.InTheWay, what, object, remedy)
}

func (r *returning) differ(what string, object any, effect string) {
	r.add(&r.Differs, what, object, effect)
}

func (r *returning) add(list *[]Finding, what string, object any, effect string) {
	if at := slices.IndexFunc(r.remarks, func(x *remark) bool { return x.what == what && x.effect == effect }); at >= 0 {
		r.remarks[at].n++
		return
	}
	r.remarks = append(r.remarks, &remark{list, what, effect, fmt.Sprint(object), 1})
}

// missingFeatures returns the usages that would stop working at the RabbitMQ.
func (r *returning) missingFeatures() []usage {
	list := []usage{{
		listed("queue with message groups", having("message-group-key")),
		"RabbitMQ ignores the groups: keep their order with a single consumer, or with a consistent-hash exchange",
	}}
	needs := func(plugin string, affected func(*broker) string) {
		if !r.there.hasPlugin(plugin) {
			list = append(list, usage{affected, "enable RabbitMQ's plugin " + plugin})
		}
	}
	needs(pluginDeduplication, listed("queue that deduplicates", (*queue).deduplicates))
	needs("rabbitmq_web_amqp", connected("Web AMQP"))
	needs("rabbitmq_mqtt", connected("MQTT"))
	needs("rabbitmq_web_mqtt", connected("Web MQTT"))
	needs("rabbitmq_stomp", connected("STOMP"))
	needs("rabbitmq_web_stomp", connected("Web STOMP"))
	if r.there.version.before(version{4}) {
		needs("rabbitmq_amqp1_0", connected("AMQP 1"))
	}
	return list
}

// otherRules returns the rules of the RabbitMQ's version that this broker lacks by default.
func (r *returning) otherRules() (list []usage) {
	for _, x := range rules {
		if r.there.version.within(x.from, x.until) {
			affected := func(here *broker) string {
				moved := *here
				moved.version = r.there.version
				return x.affected(&moved)
			}
			list = append(list, usage{affected, x.there})
		}
	}
	if r.there.version.before(version{4, 3}) {
		retrying := listed("queue with delayed retry", having("delayed-retry-type"))
		list = append(list, usage{retrying, "a requeued message is ready again at once"})
	}
	return list
}

// findDeleted names the objects that only RabbitMQ has. They may have been deleted here, and an import
// deletes nothing.
func (r *returning) findDeleted() {
	ours := map[api.Defined]bool{}
	for _, x := range objectsOf(r.here.definitions) {
		ours[x] = true
	}
	for _, x := range objectsOf(r.there.definitions) {
		if ours[x] || migration.IsScaffolding(x.Name) {
			continue
		}
		name := called(x.Name, x.Vhost)
		if x.Vhost == "" {
			name = "'" + x.Name + "'"
		}
		r.differ(x.Kind+" that only RabbitMQ has", name, "an import deletes nothing: delete it there if you have deleted it here")
	}
}

func objectsOf(d *api.Definitions) (list []api.Defined) {
	for _, u := range d.Users {
		list = append(list, named{Name: u.Name}.as("user"))
	}
	for _, p := range d.Permissions {
		list = append(list, named{p.Vhost, p.User}.as("permission"))
	}
	for _, p := range d.Policies {
		list = append(list, named{p.Vhost, p.Name}.as("policy"))
	}
	for _, q := range d.Queues {
		list = append(list, named{q.Vhost, q.Name}.as(kindQueue))
	}
	for _, b := range d.Bindings {
		if !migration.IsScaffolding(b.Destination) {
			list = append(list, bindingName(&b).as("binding"))
		}
	}
	return list
}

func bindingName(b *api.DefinedBinding) named {
	return named{b.Vhost, fmt.Sprintf("%s -> %s (%s)", b.Source, b.Destination, b.RoutingKey)}
}

const (
	kindQueue    = "queue"
	kindExchange = "exchange"
)

func (n named) as(kind string) api.Defined {
	return api.Defined{Kind: kind, Vhost: n.Vhost, Name: n.Name}
}
