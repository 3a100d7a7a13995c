package management

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A vhost keeps its present replication mode when a restored one replaces it.

var waitingOf = groups.NewQuery("waiting", (*core.View).Waiting)

// checkModeLasts refuses to replace a vhost whose confirms wait only because of its own policy. Such a policy takes
// effect when the standby next catches up, so the restored vhost would begin by confirming without the standby.
func (c *Cluster) checkModeLasts(ctx context.Context, old core.RegisteredVhost) error {
	if err := c.catchUpWith(ctx, old.Group); err != nil {
		return err
	}
	c = c.scoped(ctx)
	if askGroup(c, old, waitingOf, old.Name).Alone {
		return api.Conflict{Err: fmt.Errorf("vhost '%s' waits for the standby in an asynchronous cluster, and its replacement would at first "+
			"confirm alone: run understudy standby mode bounded for the time of the restore, or restore with --as", old.Name)}
	}
	return c.Err()
}

// modePolicies returns the policies of a vhost that can set its replication mode, without the vhost's name, and its other policies.
func (c *Cluster) modePolicies(v core.RegisteredVhost) (mode, others []core.PolicyInfo) {
	for _, p := range askGroup(c, v, policiesOf, v.Name) {
		p.Vhost = ""
		if p.SetsMode() {
			mode = append(mode, p)
		} else {
			others = append(others, p)
		}
	}
	return mode, others
}

// carryMode gives v, which no client uses yet, the mode policies of old in place of its own.
func (c *Cluster) carryMode(ctx context.Context, by string, v, old core.RegisteredVhost) error {
	c = c.scoped(ctx)
	present, _ := c.modePolicies(old)
	restored, others := c.modePolicies(v)
	if err := c.Err(); err != nil || reflect.DeepEqual(present, restored) {
		return err
	}
	for _, p := range present {
		if slices.ContainsFunc(others, func(x core.PolicyInfo) bool { return x.Name == p.Name && x.Operator == p.Operator }) {
			return api.Conflict{Err: fmt.Errorf("policy '%s' sets the replication mode of vhost '%s', but has another purpose in the backup: "+
				"give the present policy another name", p.Name, old.Name)}
		}
	}
	var commands []entry.Command
	for _, p := range restored {
		commands = append(commands, &entry.PolicyDelete{Vhost: v.Name, Name: p.Name, Operator: p.Operator})
	}
	for _, p := range present {
		commands = append(commands, &entry.PolicySet{
			Vhost: v.Name, Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo,
			Priority: p.Priority, Operator: p.Operator, Definition: p.Definition,
		})
	}
	for _, cmd := range commands {
		if err := c.controlGroup(ctx, v.Group, cmd, func(c *Cluster) bool { return c.showsPolicy(v, cmd) }); err != nil {
			return err
		}
	}
	c.audit.Keep(audit.Event{Event: "policy_set", By: by, Vhost: v.Name, Text: "the replication mode of vhost " + old.Name})
	return nil
}

// showsPolicy reports whether a command of carryMode has taken effect.
func (c *Cluster) showsPolicy(v core.RegisteredVhost, cmd entry.Command) bool {
	list, _ := c.modePolicies(v)
	has := func(name string, operator bool) bool {
		return slices.ContainsFunc(list, func(p core.PolicyInfo) bool { return p.Name == name && p.Operator == operator })
	}
	switch x := cmd.(type) {
	case *entry.PolicySet:
		return has(x.Name, x.Operator)
	case *entry.PolicyDelete:
		return !has(x.Name, x.Operator)
	}
	return false
}

// checkSameMode returns an error unless v is now protected as old is.
func (c *Cluster) checkSameMode(ctx context.Context, v, old core.RegisteredVhost) error {
	if err := c.checkModeLasts(ctx, old); err != nil {
		return err
	}
	c = c.scoped(ctx)
	present, _ := c.modePolicies(old)
	restored, _ := c.modePolicies(v)
	waits := askGroup(c, old, waitingOf, old.Name).Waits
	if err := c.Err(); err != nil {
		return err
	}
	if waits && c.groups.Link(v.Group).Confirms == entry.GateOff {
		return api.Unavailable{Err: fmt.Errorf("group %d does not wait for the standby yet: see understudy standby status", v.Group)}
	}
	if !reflect.DeepEqual(present, restored) {
		return api.Unavailable{Err: errors.New("the replication mode of the vhost has just changed: try again")}
	}
	return nil
}

func (c *Cluster) hasModePolicy(v core.RegisteredVhost) bool {
	mode, _ := c.modePolicies(v)
	return len(mode) > 0
}
