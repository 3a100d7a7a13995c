package management

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
)

// defineObjects adds the queues, exchanges and bindings of one vhost. Exclusive queues end with
// their connections and are left out. So is a binding with an end that the export lacks: a reply
// queue, or an object that a client declared while the export was being read.
func (c *Cluster) defineObjects(d *api.Definitions, vhost string) {
	home, _ := c.accounts.Vhost(vhost)
	queues := map[string]bool{}
	exchanges := map[string]bool{}
	declared := c.queues(newPace(), vhost)
	d.Queues = slices.Grow(d.Queues, len(declared))
	for _, q := range declared {
		if q.Exclusive {
			continue
		}
		queues[q.Name] = true
		arguments := definitions.KeepType(withoutIgnoredGroups(q), "classic", home.QueueType)
		d.Queues = append(d.Queues, api.DefinedQueue{
			Name:       q.Name,
			Vhost:      vhost,
			Durable:    api.Bool(q.Durable),
			AutoDelete: api.Bool(q.AutoDelete),
			Arguments:  jsontable.DecodeRaw(arguments),
			Exact:      definitions.ExactOf(&entry.QueueDeclare{Name: q.Name, Arguments: arguments}),
		})
	}
	for _, x := range gather(c, vhost, c.exchanges, same) {
		if exchanges[x.Name] = true; x.Name == "" || strings.HasPrefix(x.Name, "amq.") {
			continue // every vhost has the built-in exchanges
		}
		d.Exchanges = append(d.Exchanges, api.DefinedExchange{
			Name: x.Name, Vhost: vhost, Type: x.Type, Durable: api.Bool(x.Durable), AutoDelete: api.Bool(x.AutoDelete),
			Internal: api.Bool(x.Internal), Arguments: jsontable.DecodeRaw(x.Arguments),
			Exact: definitions.ExactOf(&entry.ExchangeDeclare{Name: x.Name, Arguments: x.Arguments, Hashing: x.Hashing}),
		})
	}
	bindings := c.bindings(newPace(), vhost)
	d.Bindings = slices.Grow(d.Bindings, len(bindings))
	for _, b := range bindings {
		if len(b.Key) > topic.KeyBytesMax { // no import accepts the key of a long MQTT filter
			continue
		}
		if exchanges[b.Source] && ((b.ToQueue && queues[b.Destination]) || (!b.ToQueue && exchanges[b.Destination])) {
			d.Bindings = append(d.Bindings, definedBinding(b))
		}
	}
}

func definedBinding(b core.BindingInfo) api.DefinedBinding {
	row := api.DefinedBinding{
		Source: b.Source, Vhost: b.Vhost, Destination: b.Destination, DestinationType: "queue", RoutingKey: b.Key,
		Arguments: jsontable.DecodeRaw(b.Arguments),
	}
	body := b.Copy()
	var cmd entry.Addressed = &entry.QueueBind{Binding: body}
	if !b.ToQueue {
		row.DestinationType = "exchange"
		cmd = &entry.ExchangeBind{Binding: body}
	}
	row.Exact = definitions.ExactOf(cmd)
	return row
}

// definedParameters returns the parameters for an export. A bridge that an administrator did not
// set records its owner, so that it does not gain the permissions of whoever imports it.
func (c *Cluster) definedParameters(vhost string) []api.Parameter {
	exact := map[[3]string]*api.Exact{}
	for _, p := range c.definedPolicies(vhost, true) {
		exact[[3]string{api.ComponentOperatorPolicy, p.Vhost, p.Name}] = definitions.ExactOfPolicy(p.Name, p.Definition)
	}
	rows := c.settingParameters(vhost)
	for i, p := range rows {
		rows[i].Exact = exact[[3]string{p.Component, p.Vhost, p.Name}]
	}
	for _, p := range gather(c, vhost, c.vhostParameters, same) {
		row := bridgeParameter(p)
		if !c.accounts.OwnerAdministers(p.User) {
			row.Exact = definitions.ExactOfBridge(p.User, row.Value)
		}
		rows = append(rows, row)
	}
	return rows
}

func bridgeParameter(p core.VhostParameterInfo) api.Parameter {
	return api.Parameter{Component: p.Component, Vhost: p.Vhost, Name: p.Name, Value: validJSON(json.RawMessage(p.Value))}
}

// validJSON replaces invalid UTF-8 in a stored value, as every reader of that value does.
func validJSON(value json.RawMessage) json.RawMessage {
	if utf8.Valid(value) {
		return value
	}
	return json.RawMessage(string([]rune(string(value))))
}
