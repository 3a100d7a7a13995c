package management

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Policies lists the policies, or the operator policies if operator is set.
func (c *Cluster) Policies(vhost string, operator bool) []api.Policy {
	return gather(c, vhost, func(p *pace, vhost string) []core.PolicyInfo {
		return slices.DeleteFunc(c.policies(p, vhost), func(x core.PolicyInfo) bool { return x.Operator != operator })
	}, func(p core.PolicyInfo) api.Policy {
		return api.Policy{
			Vhost:      p.Vhost,
			Name:       p.Name,
			Pattern:    p.Pattern,
			ApplyTo:    p.ApplyTo,
			Priority:   p.Priority,
			Definition: jsontable.Decode(p.Definition),
		}
	})
}

// effectivePolicies returns a function that merges a queue's policy and operator policy into one
// definition. The function reads each vhost's policies once, when it first needs them.
func (c *Cluster) effectivePolicies() func(*core.QueueInfo) map[string]any {
	type key struct {
		vhost, name string
		operator    bool
	}
	tables := map[key]message.Table{}
	read := map[string]bool{}
	return func(q *core.QueueInfo) map[string]any {
		if q.Policy == "" && q.OperatorPolicy == "" {
			return map[string]any{}
		}
		if !read[q.Vhost] {
			read[q.Vhost] = true
			for _, p := range ask(c, q.Vhost, policiesOf, q.Vhost) {
				tables[key{p.Vhost, p.Name, p.Operator}], _ = message.ParseTable(p.Definition) // it parsed when the policy was set
			}
		}
		own := tables[key{q.Vhost, q.Policy, false}]
		operator := tables[key{q.Vhost, q.OperatorPolicy, true}]
		return jsontable.Decode(message.AppendTable(nil, core.MergeDefinitions(own, operator)))
	}
}

// SetPolicy makes or replaces a policy.
func (c *Cluster) SetPolicy(ctx context.Context, by string, operator bool, vhost, name string, p api.NewPolicy) error {
	cmd, err := definitions.PolicyCommand(vhost, name, p, operator)
	if err != nil {
		return err
	}
	return c.setPolicy(ctx, by, cmd)
}

func (c *Cluster) setPolicy(ctx context.Context, by string, cmd *entry.PolicySet) error {
	if _, ok := c.o.Node.VhostHome(cmd.Vhost); !ok {
		return noVhost(cmd.Vhost)
	}
	author := c.policyAuthor(accounts.ActingUser(ctx, by), cmd)
	if err := cmp.Or(c.Err(), checkPolicyAuthor(author)); err != nil {
		return err
	}
	definition, _ := json.Marshal(jsontable.DecodeRaw(cmd.Definition)) // its values are JSON already
	text := fmt.Sprintf("%s: %s, apply-to %s, priority %d, pattern %s", cmd.Name, definition, cmd.ApplyTo, cmd.Priority, cmd.Pattern)
	what := audit.Event{Event: policyEvent("policy_set", cmd.Operator), By: by, Vhost: cmd.Vhost, Text: text}
	isSet := func(c *Cluster) bool {
		p, ok := c.policy(cmd.Operator, cmd.Vhost, cmd.Name)
		return ok && p.Pattern == cmd.Pattern && p.ApplyTo == cmd.ApplyTo && p.Priority == cmd.Priority &&
			bytes.Equal(p.Definition, cmd.Definition) && c.authorRecorded(author)
	}
	return c.changePolicy(ctx, cmd, func() error { return c.recorded(ctx, what, cmd, isSet, author...) })
}

// changePolicy runs the change of a policy. If that may weaken a replication mode, the standby is told first.
func (c *Cluster) changePolicy(ctx context.Context, to *entry.PolicySet, change func() error) error {
	old, _ := c.policy(to.Operator, to.Vhost, to.Name)
	v, _ := c.accounts.Vhost(to.Vhost)
	displaces := core.SetsMode(to.Definition) && c.hasModePolicy(v) // even a synchronous one can take the place of a stricter one
	if err := c.Err(); err != nil {
		return err
	}
	same := old.Pattern == to.Pattern && old.ApplyTo == to.ApplyTo && old.Priority == to.Priority &&
		bytes.Equal(old.Definition, to.Definition)
	if !same && (core.SetsMode(old.Definition) || core.MayWeakenMode(to.Definition) || displaces) {
		return c.o.Link.ChangeMode(ctx, change)
	}
	return change()
}

// DeletePolicy deletes a policy. It is not an error if the policy does not exist.
func (c *Cluster) DeletePolicy(ctx context.Context, by string, operator bool, vhost, name string) error {
	cmd := &entry.PolicyDelete{Vhost: vhost, Name: name, Operator: operator}
	what := audit.Event{Event: policyEvent("policy_deleted", operator), By: by, Vhost: vhost, Text: name}
	isGone := func(c *Cluster) bool {
		_, there := c.policy(operator, vhost, name)
		return !there
	}
	empty := &entry.PolicySet{Vhost: vhost, Name: name, Operator: operator}
	return c.changePolicy(ctx, empty, func() error { return c.recorded(ctx, what, cmd, isGone, c.policyAuthor("", empty)...) })
}

func policyEvent(event string, operator bool) string {
	if operator {
		return "operator_" + event
	}
	return event
}

// recorded applies a command in a vhost's group, and then audits it and publishes its event.
func (c *Cluster) recorded(
	ctx context.Context, what audit.Event, cmd entry.Command, shows func(*Cluster) bool, with ...entry.Command,
) error {
	if err := c.control(ctx, what.Vhost, cmd, shows, with...); err != nil {
		return err
	}
	c.audit.Keep(what)
	c.o.Events.Changed(what.By, cmd)
	return nil
}

func (c *Cluster) policy(operator bool, vhost, name string) (core.PolicyInfo, bool) {
	list := ask(c, vhost, policiesOf, vhost)
	i := slices.IndexFunc(list, func(p core.PolicyInfo) bool { return p.Name == name && p.Operator == operator })
	if i < 0 {
		return core.PolicyInfo{}, false
	}
	return list[i], true
}
