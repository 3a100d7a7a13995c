package migrate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/pattern"
)

// policyIndex has the policies and operator policies of each vhost, by descending priority.
type policyIndex map[string][]compiledPolicy

type compiledPolicy struct {
	api.NewPolicy
	name     string
	operator bool
	names    *pattern.Pattern
}

func indexPolicies(d *api.Definitions) policyIndex {
	index := policyIndex{}
	for _, p := range d.Policies {
		index.add(p.Vhost, compiledPolicy{NewPolicy: p.NewPolicy, name: p.Name})
	}
	for _, p := range d.Parameters {
		x := compiledPolicy{name: p.Name, operator: true}
		if p.Component == api.ComponentOperatorPolicy && json.Unmarshal(p.Value, &x.NewPolicy) == nil {
			index.add(p.Vhost, x)
		}
	}
	for _, list := range index {
		slices.SortStableFunc(list, func(a, b compiledPolicy) int { return cmp.Compare(b.Priority, a.Priority) })
	}
	return index
}

// add skips a policy without a valid pattern, which is a blocker of its own.
func (index policyIndex) add(vhost string, p compiledPolicy) {
	if p.Pattern == nil {
		return
	}
	if names, err := pattern.CompileBounded(*p.Pattern); err == nil {
		p.names = names
		index[vhost] = append(index[vhost], p)
	}
}

// winner returns the policy or the operator policy of a queue, or the zero value.
func (index policyIndex) winner(q *queue, operator bool) compiledPolicy {
	targets := []string{"", "all", "queues", q.Type + "_queues", q.Type + "s"}
	for _, p := range index[q.Vhost] {
		if p.operator == operator && slices.Contains(targets, p.ApplyTo) && p.names.MatchString(q.Name) {
			return p
		}
	}
	return compiledPolicy{}
}

// ofExchange returns the keys that a policy gives an exchange.
func (index policyIndex) ofExchange(vhost, name string) object {
	for _, p := range index[vhost] {
		if !p.operator && slices.Contains([]string{"", "all", "exchanges"}, p.ApplyTo) && p.names.MatchString(name) {
			return p.Definition
		}
	}
	return nil
}

// keysFor returns the keys that policies give a queue.
func (index policyIndex) keysFor(q *queue) object {
	keys := object{}
	maps.Copy(keys, index.winner(q, false).Definition)
	maps.Copy(keys, index.winner(q, true).Definition)
	return keys
}

// withPolicies returns the broker's definitions with each queue's policies among its arguments.
func (b *broker) withPolicies() *api.Definitions {
	listed := map[named]queue{}
	for _, q := range b.queues {
		listed[named{q.Vhost, q.Name}] = q
	}
	d := *b.definitions
	d.Queues = slices.Clone(d.Queues)
	for i, q := range d.Queues {
		running := listed[named{q.Vhost, q.Name}]
		arguments := object{}
		maps.Copy(arguments, q.Arguments)
		for key, value := range running.Policy {
			if arguments["x-"+key] == nil || (key == "overflow" && running.isQuorum()) {
				arguments["x-"+key] = value
			}
		}
		d.Queues[i].Arguments = arguments
	}
	return &d
}

// has reports whether a queue has one of the policy keys, or the corresponding argument.
func (q *queue) has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return q.Arguments["x-"+key] != nil || q.Policy[key] != nil })
}

func having(keys ...string) func(*queue) bool {
	return func(q *queue) bool { return q.has(keys...) }
}
