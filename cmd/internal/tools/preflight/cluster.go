package preflight

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/feature"
)

// cluster has the responses that the rules need. Its types name only fields of released versions.
type cluster struct {
	definitions
	link     link
	queues   []object
	bindings []binding
	sessions []session
	// nodes is empty if a node's version cannot list its settings. Such a version has neither MQTT
	// nor RabbitMQ's configuration.
	nodes []api.NodeSettings
}

type definitions struct {
	Product    string   `json:"product_name"`
	Version    string   `json:"product_version"`
	Vhosts     []object `json:"vhosts"`
	Users      []object `json:"users"`
	Exchanges  []object `json:"exchanges"`
	Policies   []object `json:"policies"`
	Parameters []object `json:"parameters"`
	Globals    []object `json:"global_parameters"`
}

type link struct {
	Role    string            `json:"role"`
	Fenced  bool              `json:"fenced"`
	Readers []json.RawMessage `json:"readers"`
	Holds   []json.RawMessage `json:"holds"`
	Level   api.LinkLevel     `json:"level"`
}

// object is a queue, exchange, policy, parameter or user.
type object struct {
	Vhost      string         `json:"vhost"`
	Name       string         `json:"name"`
	Type       string         `json:"type"`
	Component  string         `json:"component"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Arguments  map[string]any `json:"arguments"`
	Definition map[string]any `json:"definition"`
	Effective  map[string]any `json:"effective_policy_definition"`
	Value      any            `json:"value"`
}

type binding struct {
	Vhost       string         `json:"vhost"`
	Source      string         `json:"source"`
	Destination string         `json:"destination"`
	Kind        string         `json:"destination_type"`
	Arguments   map[string]any `json:"arguments"`
}

type session struct {
	Vhost string `json:"vhost"`
	User  string `json:"user"`
	Owner string `json:"owner"`
	State string `json:"state"`
}

func read(from Source) (*cluster, error) {
	c := &cluster{}
	if err := from.Fetch("/api/definitions", &c.definitions); err != nil {
		return nil, err
	}
	if c.Product != "Understudy" {
		return nil, errors.New(`the broker is not Understudy: for RabbitMQ, use "understudy migrate check"`)
	}
	for _, x := range []struct {
		path string
		into any
	}{
		{"/api/link", &c.link},
		{"/api/queues?columns=vhost,name,type,arguments,effective_policy_definition", &c.queues},
		{"/api/bindings", &c.bindings},
		{"/api/sessions", &c.sessions},
	} {
		if err := from.Fetch(x.path, x.into); err != nil {
			return nil, err
		}
	}
	if feature.Subscribers.In(c.link.Level.Members) { // the route came with the same release
		return c, from.Fetch("/api/cluster/settings", &c.nodes)
	}
	return c, nil
}

// named returns the text that identifies an object in a report.
func named(kind, name, vhost string) string {
	if vhost == "" {
		return fmt.Sprintf("%s '%s'", kind, name)
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, vhost)
}

// matching returns the names of the objects that pass a test.
func matching(kind string, objects []object, test func(object) bool) (names []string) {
	for _, o := range objects {
		if test(o) {
			names = append(names, named(kind, o.Name, o.Vhost))
		}
	}
	return names
}

// field returns a field of a parameter's value, or nil.
func (o object) field(name string) any {
	fields, _ := o.Value.(map[string]any)
	return fields[name]
}

// replicates reports whether the cluster is known to be one of a pair. A backup also counts.
func (c *cluster) replicates() bool {
	return c.link.Role != "primary" || c.link.Fenced || len(c.link.Readers)+len(c.link.Holds) > 0
}

// settings holds one node's settings by name.
type settings map[string]api.Setting

// has reports whether one of the settings has a value that turns something on.
func (s settings) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return !slices.Contains([]string{"", "off", "false"}, s[name].Value) })
}

// given reports whether the operator has chosen a setting's value.
func (s settings) given(name string) bool { return s[name].Origin != api.OriginDefault }

// nodesWith returns the nodes whose settings pass a test, and those whose settings are not known.
func (c *cluster) nodesWith(test func(settings) bool) (found, silent []string) {
	for _, n := range c.nodes {
		s := settings{}
		for _, x := range n.Settings {
			s[x.Name] = x
		}
		switch {
		case n.Error != "":
			silent = append(silent, named("node", n.Node, "")+", which did not answer")
		case test(s):
			found = append(found, named("node", n.Node, ""))
		}
	}
	return found, silent
}
