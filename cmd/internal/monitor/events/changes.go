package events

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// change reports the events of one administrative change.
type change struct {
	hub *Hub
	by  string
}

func (c change) event(key string, headers ...message.Table) {
	c.hub.event(key, append(headers, table(actor, cmp.Or(c.by, core.InternalUser)))...)
}

// Changed emits the event for a command that the user named by has issued. It ignores commands
// without events, and those that the methods UserPut and Vhost report. h may be nil.
func (h *Hub) Changed(by string, cmd entry.Command) {
	if !h.WantsEvents() {
		return
	}
	c := change{h, by}
	switch x := cmd.(type) {
	case *entry.UserDelete:
		c.event("user.deleted", table("name", x.Name))
	case *entry.UserLimits:
		c.userLimits(x)
	case *entry.PermissionSet:
		c.event("permission.created", table("user", x.User, "vhost", x.Vhost, "configure", x.Configure, "write", x.Write, "read", x.Read))
	case *entry.PermissionClear:
		c.event("permission.deleted", table("user", x.User, "vhost", x.Vhost))
	case *entry.TopicPermissionSet:
		c.event("topic.permission.created",
			table("user", x.User, "vhost", x.Vhost, "exchange", x.Exchange, "write", x.Write, "read", x.Read))
	case *entry.TopicPermissionClear:
		c.event("topic.permission.deleted", table("user", x.User, "vhost", x.Vhost))
	case *entry.PolicySet:
		c.policySet(x)
	case *entry.PolicyDelete:
		c.policyCleared(x)
	case *entry.VhostLimit:
		c.vhostLimits(x)
	case *entry.VhostParameter:
		c.parameter(table("component", x.Component, "vhost", x.Vhost, "name", x.Name), x.Value)
	case *entry.Parameter:
		if x.Vhost == "" {
			c.parameter(table("component", "global", "name", x.Name), x.Value)
		}
	}
}

// UserPut reports a user that was created or changed. h may be nil.
func (h *Hub) UserPut(by string, x *entry.UserPut, created bool) {
	if !h.WantsEvents() {
		return
	}
	c, name := change{h, by}, table("name", x.Name)
	switch {
	case created:
		c.event("user.created", name)
	case x.KeepHash:
	case x.Hash == "":
		c.event("user.password.cleared", name)
	default:
		c.event("user.password.changed", name)
	}
	if !created || x.Tags != "" {
		c.event("user.tags.set", name, table("tags", array(strings.FieldsFunc(x.Tags, func(r rune) bool { return r == ',' }))))
	}
}

// Vhost reports a vhost that was created or changed. h may be nil.
func (h *Hub) Vhost(by string, v core.RegisteredVhost, created bool) {
	if !h.WantsEvents() {
		return
	}
	kind := cmp.Or(v.QueueType, "classic")
	metadata := fmt.Sprintf("#{description => %s,tags => [%s],default_queue_type => %s}",
		erlangBinary(v.Description), strings.Join(v.Tags, ","), erlangBinary(kind))
	headers := table("name", v.Name, "description", v.Description, "tags", array(v.Tags), "default_queue_type", kind, "metadata", metadata,
		"protected_from_deletion", v.Protected, "tracing", v.Tracing, "cluster_state", table(h.o.Node, "running"))
	if created {
		change{h, by}.event("vhost.created", headers)
		return
	}
	change{h, by}.event("vhost.updated", headers, table("deletion_protection", v.Protected))
}

// VhostDeleted reports the deletion of a vhost. h may be nil.
func (h *Hub) VhostDeleted(by, name string) {
	if h.WantsEvents() {
		change{h, by}.event("vhost.deleted", table("name", name))
	}
}

// limitsTable returns the limits that are set. A negative value means that a limit is not set.
func limitsTable(connections int64, name string, other int64) (t message.Table) {
	for _, f := range table(api.LimitConnections, connections, name, other) {
		if f.Value.(int64) >= 0 {
			t = append(t, f)
		}
	}
	return t
}

func (c change) userLimits(x *entry.UserLimits) {
	key := "user.limits.set"
	set := limitsTable(int64(x.MaxConnections)-1, api.LimitChannels, int64(x.MaxChannels)-1)
	if len(set) == 0 {
		key = "user.limits.cleared"
	}
	c.event(key, table("name", api.ParameterLimits, "username", x.Name), set)
}

func (c change) vhostLimits(x *entry.VhostLimit) {
	name := table("vhost", x.Vhost, "name", api.ParameterLimits)
	set := limitsTable(x.Connections, "max-queues", x.MaxQueues)
	if len(set) == 0 {
		c.event("parameter.cleared", name, table("component", api.ComponentLimits))
		c.event("vhost.limits.cleared", name)
		return
	}
	c.event("parameter.set", name, table("component", api.ComponentLimits, "value", set))
	c.event("vhost.limits.set", name, set)
}

func (c change) policySet(x *entry.PolicySet) {
	definition, _ := message.ParseTable(x.Definition) // the definition was validated before it was applied
	name := table("vhost", x.Vhost, "name", x.Name)
	policy := table("pattern", x.Pattern, "apply-to", x.ApplyTo, "priority", x.Priority, "definition", definition)
	if x.Operator {
		c.event("parameter.set", name, table("component", api.ComponentOperatorPolicy, "value", policy))
	}
	c.event("policy.set", name, policy)
}

func (c change) policyCleared(x *entry.PolicyDelete) {
	name := table("vhost", x.Vhost, "name", x.Name)
	if !x.Operator {
		c.event("policy.cleared", name)
		return
	}
	c.event("parameter.cleared", name, table("component", api.ComponentOperatorPolicy))
	c.event("operator.policy.cleared", name)
}

// parameter reports a parameter with a JSON value, or its removal. A value that no table can hold
// is left out.
func (c change) parameter(name message.Table, value string) {
	if value == "" {
		c.event("parameter.cleared", name)
		return
	}
	encoded, _ := jsontable.Encode(map[string]json.RawMessage{"value": json.RawMessage(value)})
	t, _ := message.ParseTable(encoded)
	if text, _ := name.Get("name"); secretName.MatchString(text.(string)) {
		t = table("value", hidden)
	}
	c.event("parameter.set", name, t)
}
