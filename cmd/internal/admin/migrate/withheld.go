package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// This file keeps a copy of one broker's definitions from undoing the other's deletions and changes, such as a new password.

// placed is an object in its vhost. A user has none.
type placed struct {
	vhost string
	agreed.Object
}

// withheld has the objects that a copy leaves out.
type withheld map[placed]bool

// fileEntry has the names in an entry of a definitions file.
type fileEntry struct {
	Vhost, Name, User, Exchange, Component string
	Source, Destination                    string
	DestinationType                        string `json:"destination_type"`
	RoutingKey                             string `json:"routing_key"`
	Arguments                              object
}

// changesSinceAgreement returns the differences of the vhosts whose records are selected.
func changesSinceAgreement(
	get Get, cluster string, there, here *api.Definitions, selected func(api.Agreed, *agreed.Record) bool,
) (map[placed]agreed.Difference, error) {
	all := map[placed]agreed.Difference{}
	for _, v := range here.Vhosts {
		var stored api.Agreed
		err := into(get, agreedPath(v.Name), &stored)
		record, damage := agreed.Decode(stored.Parts, cluster, v.Name)
		if err := cmp.Or(err, damage); err != nil {
			return nil, fmt.Errorf("the agreed definitions of vhost '%s': %w", v.Name, err)
		}
		atRabbitMQ, inCluster := migration.Objects(there, here, v.Name)
		record.Adopt(atRabbitMQ)
		if !selected(stored, record) {
			continue
		}
		for _, d := range record.Compare(atRabbitMQ, inCluster) {
			all[place(v.Name, d.Object)] = d
		}
	}
	return all, nil
}

func place(vhost string, o agreed.Object) placed {
	if o.Kind == agreed.User {
		vhost = ""
	}
	return placed{vhost, o}
}

// withhold selects the differences that a copy to one broker would undo, and describes them.
func withhold(all map[placed]agreed.Difference, to agreed.Copy) (w withheld, texts []string) {
	w = withheld{}
	for o, d := range all {
		if !d.IsNewerAt(to) {
			continue
		}
		w[o] = true
		if o.vhost == "" {
			texts = append(texts, d.String())
		} else {
			texts = append(texts, fmt.Sprintf("in vhost '%s', %s", o.vhost, d))
		}
		if o.Kind == agreed.User && (d.There == agreed.Deleted || d.Here == agreed.Deleted) {
			w[placed{"", agreed.Object{Kind: agreed.Permission, Name: o.Name}}] = true // stands for all its permissions
		}
	}
	slices.Sort(texts)
	return w, texts
}

// has reports whether an entry is withheld, or needs an object that is.
func (w withheld) has(section string, x *fileEntry) bool {
	named := func(kind agreed.Kind, name string) bool {
		return w[place(x.Vhost, agreed.Object{Kind: kind, Name: name})]
	}
	userless := w[placed{"", agreed.Object{Kind: agreed.Permission, Name: x.User}}]
	switch section {
	case "users":
		return named(agreed.User, x.Name)
	case "permissions":
		return userless || named(agreed.Permission, x.User)
	case "topic_permissions":
		return userless || w[placed{x.Vhost, agreed.Object{Kind: agreed.TopicPermission, Name: x.User, Exchange: x.Exchange}}]
	case "policies":
		return named(agreed.Policy, x.Name)
	case "parameters":
		return (x.Component == api.ComponentOperatorPolicy && named(agreed.OperatorPolicy, x.Name)) ||
			(x.Component == api.ComponentLimits && named(agreed.Limits, ""))
	case "queues":
		return named(agreed.Queue, x.Name)
	case "exchanges":
		return named(agreed.Exchange, x.Name)
	case "bindings":
		destination := agreed.Exchange
		if x.DestinationType == kindQueue {
			destination = agreed.Queue
		}
		return named(agreed.Exchange, x.Source) || named(destination, x.Destination) || w[placed{x.Vhost, agreed.Object{
			Kind: agreed.Binding, Name: x.Destination, Exchange: x.Source,
			DestinationKind: x.DestinationType, RoutingKey: x.RoutingKey, Arguments: migration.Arguments(x.Arguments),
		}}]
	}
	return false
}

// without returns a definitions file without some of its entries.
func without(text []byte, drops func(section string, x *fileEntry) bool) ([]byte, error) {
	var file map[string]json.RawMessage
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, errors.New("the definitions are not a JSON object")
	}
	for _, section := range []string{
		"users", "permissions", "topic_permissions", "policies", "parameters", "global_parameters", "queues", "exchanges", "bindings",
	} {
		if file[section] == nil {
			continue
		}
		var entries []json.RawMessage
		if err := json.Unmarshal(file[section], &entries); err != nil {
			return nil, fmt.Errorf("the section %s of the definitions is not a list", section)
		}
		entries = slices.DeleteFunc(entries, func(entry json.RawMessage) bool {
			var x fileEntry
			_ = json.Unmarshal(entry, &x) // the import reports a malformed entry
			return drops(section, &x)
		})
		file[section], _ = json.Marshal(entries) // they were decoded from JSON
	}
	return json.Marshal(file)
}
