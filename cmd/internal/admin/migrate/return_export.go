package migrate

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/session/auth"
)

// This file adapts this cluster's definitions to one RabbitMQ, whose import stops at the first entry that it
// refuses. Each method edits a copy of an entry, and reports whether it is exported.

func (r *returning) exportAll() {
	d := r.here.definitions
	r.export = api.Definitions{
		RabbitVersion:    r.there.Version,
		Users:            adapted(d.Users, r.user),
		Vhosts:           adapted(d.Vhosts, r.vhost),
		Permissions:      d.Permissions,
		TopicPermissions: d.TopicPermissions,
		Parameters:       adapted(d.Parameters, r.parameter),
		GlobalParameters: adapted(d.GlobalParameters, r.global),
		Policies:         adapted(d.Policies, r.policy),
		Queues:           adapted(d.Queues, r.queue),
		Exchanges:        adapted(d.Exchanges, r.exchange),
	}
	r.export.Bindings = adapted(d.Bindings, r.binding)
	r.findUncoveredPolicies()
	r.findConflicts()
}

// keepRabbitMQsChanges removes from the export what RabbitMQ has deleted or changed during a running migration. Without
// one, RabbitMQ may have been emptied, and needs everything, so its changes are only named.
func (r *returning) keepRabbitMQsChanges(here Get) error {
	changed := func(migrating bool) (withheld, []string, error) {
		selected := func(stored api.Agreed, _ *agreed.Record) bool { return stored.Migrating == migrating }
		all, err := changesSinceAgreement(here, r.there.Cluster, r.there.definitions, r.here.definitions, selected)
		w, changes := withhold(all, agreed.CopyThere)
		return w, changes, err
	}
	_, undone, err := changed(false)
	if err != nil {
		return err
	}
	if len(undone) > 0 {
		r.Differs = append(r.Differs, Finding{
			some(len(undone), "change at RabbitMQ that the export undoes", undone[0]),
			"to keep such a change, make it here too before the export: --json lists them all", undone,
		})
	}
	w, changes, err := changed(true)
	if err != nil || len(w) == 0 {
		return err
	}
	for _, change := range changes {
		r.Differs = append(r.Differs, finding(change, "it is not exported: make it the same at both brokers"))
	}
	text, _ := json.Marshal(r.export) // it was decoded from JSON
	if text, err = without(text, w.has); err != nil {
		return err
	}
	r.export = api.Definitions{}
	return json.Unmarshal(text, &r.export)
}

func adapted[T any](entries []T, adapt func(*T) bool) []T {
	list := []T{}
	for _, x := range entries {
		if adapt(&x) {
			list = append(list, x)
		}
	}
	return list
}

// user replaces a hash that RabbitMQ cannot check, because it would lock the user out.
func (r *returning) user(u *api.DefinedUser) bool {
	if u.HashingAlgorithm != auth.AlgorithmSlow {
		return true
	}
	u.HashingAlgorithm = auth.AlgorithmSHA256
	if !hasPassword(u) {
		return true
	}
	u.PasswordHash = new("")
	for _, old := range r.there.definitions.Users {
		if old.Name == u.Name && hasPassword(&old) {
			u.PasswordHash = old.PasswordHash
			u.HashingAlgorithm = old.HashingAlgorithm
		}
	}
	if hasPassword(u) && u.HashingAlgorithm != auth.AlgorithmSlow {
		r.differ("user whose password was set here", "'"+u.Name+"'", "the password that the user has at RabbitMQ stays in force")
	} else {
		r.InTheWay = append(r.InTheWay,
			finding("the password of user '"+u.Name+"' was set here", "RabbitMQ cannot check its hash: set the password there"))
	}
	return true
}

func hasPassword(u *api.DefinedUser) bool { return u.PasswordHash != nil && *u.PasswordHash != "" }

func (r *returning) vhost(v *api.DefinedVhost) bool {
	about := v.New()
	about.Fragments = nil
	about.Tracing = false
	if kind := about.DefaultQueueType; kind != nil && (*kind == "quorum" || *kind == "stream") && r.there.version.before(version{3, 11}) {
		r.differ("vhost with a default queue type", "'"+v.Name+"'",
			"RabbitMQ may ignore it before 3.11: declare its queues with x-queue-type")
	}
	v.Fragments = nil
	v.Tracing = nil
	v.Metadata = &about
	for _, name := range builtInExchanges {
		r.ends[named{v.Name, name}.as(kindExchange)] = true
	}
	return true
}

func (r *returning) parameter(p *api.Parameter) bool {
	name := named{p.Vhost, p.Name}
	p.Exact = nil
	switch {
	case p.Component == api.ComponentOperatorPolicy:
		var policy api.NewPolicy
		_ = json.Unmarshal(p.Value, &policy) // this cluster has encoded it
		exported := r.adaptPolicy(name, &policy, true)
		p.Value, _ = json.Marshal(policy)
		return exported
	case p.Component == api.ComponentLimits:
		limits := api.WithoutBudget(p.Value)
		if !bytes.Equal(limits, p.Value) {
			r.differ("limits", name, "RabbitMQ has none of "+strings.Join(api.BudgetLimits, ", ")+", so they are left out")
		}
		p.Value = limits
		return limits != nil
	case p.Component == bridge.ComponentShovel && !r.there.hasPlugin("rabbitmq_shovel"):
		r.block(p.Component, name, "enable RabbitMQ's plugin rabbitmq_shovel_management")
	case strings.HasPrefix(p.Component, bridge.ComponentUpstream) && !r.there.hasPlugin(pluginFederation):
		r.block(p.Component, name, "enable RabbitMQ's plugin rabbitmq_federation_management")
	case isBridge(p.Component):
		r.differ(p.Component, name, "it is not exported, so that it does not run twice: move it with understudy migrate bridges --back")
	default:
		return p.Component == bridge.ComponentUpstreamSet
	}
	return false
}

func (r *returning) global(p *api.GlobalParameter) bool {
	at := slices.IndexFunc(loginPlugins, func(x loginPlugin) bool { return x.becomes == p.Name })
	switch {
	case at < 0:
		return p.Name != placement.Parameter && p.Name != clusterName && p.Name != api.RulesParameter
	case r.there.hasPlugin(loginPlugins[at].name):
		r.differ("set of login rules", p.Name, "it is not exported: compare it with rabbitmq.conf")
	default:
		r.block("set of login rules", p.Name, "enable and configure RabbitMQ's plugin "+loginPlugins[at].name)
	}
	return false
}

// inJSON removes the details that RabbitMQ's format lacks, and reports whether the entry still has its names.
func (r *returning) inJSON(kind string, name named, exact **api.Exact) bool {
	x := *exact
	*exact = nil
	switch {
	case x == nil:
	case x.Name != nil || x.Source != nil || x.Destination != nil || x.RoutingKey != nil:
		r.block(kind+" whose name or key is not UTF-8", name, "it is not exported: let its application declare it")
		return false
	case x.Arguments != nil && kind == "binding":
		r.differ("binding with typed arguments", name, "JSON has fewer types than AMQP: check that it still matches, or let its application bind")
	}
	return true
}

func (r *returning) queue(q *api.DefinedQueue) bool {
	name := named{q.Vhost, q.Name}
	if migration.IsScaffolding(q.Name) || strings.HasPrefix(q.Name, "amq.") || !r.inJSON(kindQueue, name, &q.Exact) {
		return false
	}
	switch argument(q, "x-queue-type") {
	case `"quorum"`:
		r.adaptQuorumQueue(name, q)
	case "", `"classic"`:
		if r.there.version.before(version{4}) {
			r.removeArgument(q, "classic", "x-queue-leader-locator")
		}
	}
	if !bool(q.Durable) && !r.there.version.before(version{4, 3}) {
		r.block("queue that is not durable", name, "it is not exported, because RabbitMQ 4.3 refuses it by default: make it durable or exclusive")
		return false
	}
	r.ends[name.as(kindQueue)] = true
	return true
}

const changeDeclaration = "this RabbitMQ lacks that, so the queue is exported without it: change the application's declaration"

func (r *returning) adaptQuorumQueue(name named, q *api.DefinedQueue) {
	if !q.Durable || q.AutoDelete {
		r.block("queue of the type quorum that is temporary", name, changeDeclaration)
		q.Durable = true
		q.AutoDelete = false
	}
	r.removeArgument(q, "quorum", "x-max-priority")
	if r.there.version.before(version{3, 10}) {
		r.removeArgument(q, "quorum", "x-message-ttl")
	}
	if r.misreadsLimit(q.Arguments["x-delivery-limit"]) {
		r.removeArgument(q, "quorum", "x-delivery-limit")
	}
}

func (r *returning) removeArgument(q *api.DefinedQueue, kind, key string) {
	if value := argument(q, key); value != "" {
		r.block("queue of the type "+kind+" with "+key+" "+value, named{q.Vhost, q.Name}, changeDeclaration)
		q.Arguments = maps.Clone(q.Arguments)
		delete(q.Arguments, key)
	}
}

// misreadsLimit reports whether a delivery limit means "none" here, but not at the RabbitMQ.
func (r *returning) misreadsLimit(value json.RawMessage) bool {
	return bytes.HasPrefix(value, []byte("-")) && r.there.version.before(version{4})
}

func (r *returning) exchange(x *api.DefinedExchange) bool {
	name := named{x.Vhost, x.Name}
	if migration.IsScaffolding(x.Name) || !r.inJSON(kindExchange, name, &x.Exact) {
		return false
	}
	known := func(kind string) bool {
		return slices.Contains(r.there.ExchangeTypes, named{Name: kind}) ||
			(kind == "x-federation-upstream" && r.there.hasPlugin(pluginFederation))
	}
	plain := x.Type
	switch x.Type {
	case typeDelayed:
		_ = json.Unmarshal(x.Arguments["x-delayed-type"], &plain) // the declare has validated it
	case keyDeduplication:
		plain = "fanout"
	}
	const remedy = "enable RabbitMQ's plugin for the type before the export, which otherwise "
	switch {
	case !known(plain):
		r.block("exchange of the type "+plain, name, remedy+"leaves the exchange out")
		return false
	case !known(x.Type):
		r.block("exchange of the type "+x.Type, name, remedy+"has a plain "+plain+" exchange in its place")
		x.Type = plain
	}
	r.ends[name.as(kindExchange)] = true
	return true
}

func (r *returning) binding(b *api.DefinedBinding) bool {
	if migration.IsScaffolding(b.Source) || migration.IsScaffolding(b.Destination) || !r.inJSON("binding", bindingName(b), &b.Exact) {
		return false
	}
	if !r.ends[named{b.Vhost, b.Source}.as(kindExchange)] || !r.ends[named{b.Vhost, b.Destination}.as(b.DestinationType)] {
		r.differ("binding with an end that RabbitMQ will not have", bindingName(b), "it is not exported")
		return false
	}
	return true
}

// findConflicts names the objects that RabbitMQ has in another form, which its import would silently keep.
func (r *returning) findConflicts() {
	const remedy = "an import does not change it: delete it at RabbitMQ first"
	forms := map[api.Defined]json.RawMessage{}
	eachForm(r.there.definitions, func(x api.Defined, form json.RawMessage) { forms[x] = form })
	eachForm(&r.export, func(x api.Defined, form json.RawMessage) {
		if old := forms[x]; old != nil && !equalJSON(old, form) {
			r.block(x.Kind+" that RabbitMQ has with other properties", named{x.Vhost, x.Name}, remedy)
		}
	})
}

func eachForm(d *api.Definitions, visit func(api.Defined, json.RawMessage)) {
	form := func(arguments object, properties ...any) json.RawMessage {
		for _, key := range slices.Sorted(maps.Keys(arguments)) {
			if key != "x-queue-type" || string(arguments[key]) != `"classic"` {
				properties = append(properties, key, arguments[key])
			}
		}
		text, _ := json.Marshal(properties) // they were decoded from JSON
		return text
	}
	for _, q := range d.Queues {
		visit(named{q.Vhost, q.Name}.as(kindQueue), form(q.Arguments, q.Durable, q.AutoDelete))
	}
	for _, x := range d.Exchanges {
		visit(named{x.Vhost, x.Name}.as(kindExchange), form(x.Arguments, x.Type, x.Durable, x.AutoDelete))
	}
}
