package management

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	importTimeout = 5 * time.Minute
	importChunk   = 500 // the maximum number of an import's commands in flight
)

// Definitions exports the definitions of a vhost, or of the whole cluster if vhost is "". It omits
// messages, and objects that end with a client's connection.
func (c *Cluster) Definitions(vhost string) api.Definitions {
	d := api.Definitions{
		RabbitVersion:   api.CompatibleVersion,
		RabbitMQVersion: api.CompatibleVersion,
		ProductName:     "Understudy",
		ProductVersion:  c.o.Version,
		FeatureLevel:    entry.Level,
		Format:          "cluster",
		Parameters:      c.definedParameters(vhost),
		Policies:        []api.DefinedPolicy{},
		Queues:          []api.DefinedQueue{},
		Exchanges:       []api.DefinedExchange{},
		Bindings:        []api.DefinedBinding{},
	}
	for _, p := range c.definedPolicies(vhost, false) {
		d.Policies = append(d.Policies, api.DefinedPolicy{
			Vhost:     p.Vhost,
			Name:      p.Name,
			NewPolicy: newPolicy(p),
			Exact:     definitions.ExactOfPolicy(p.Name, p.Definition),
		})
	}
	if vhost != "" {
		d.Format = "single_virtual_host"
		c.defineObjects(&d, vhost)
		return d
	}
	for _, name := range c.VhostNames() {
		c.defineObjects(&d, name)
	}
	c.defineCluster(&d)
	return d
}

// defineCluster adds the users, vhosts, permissions and global parameters to an export.
func (c *Cluster) defineCluster(d *api.Definitions) {
	for _, u := range c.accounts.Users() {
		tags := api.Tags(orEmpty(u.Tags))
		d.Users = append(d.Users, api.DefinedUser{
			NewUser: api.NewUser{Name: u.Name, PasswordHash: &u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: &tags},
			Limits:  u.Limits,
		})
	}
	for _, v := range c.Vhosts() {
		tags := api.Tags(v.Tags)
		row := api.DefinedVhost{Name: v.Name, Description: &v.Description, Tags: &tags, DefaultQueueType: &v.DefaultQueueType}
		// RabbitMQ reads these fields from the metadata.
		row.Metadata = &api.NewVhost{Description: row.Description, Tags: row.Tags, DefaultQueueType: row.DefaultQueueType}
		if v.Protected {
			row.Metadata.Protected = &v.Protected
		}
		if v.Fragments > 0 {
			row.Fragments = &v.Fragments
		}
		if v.Tracing {
			row.Tracing = &v.Tracing
		}
		d.Vhosts = append(d.Vhosts, row)
	}
	d.Permissions, d.TopicPermissions = c.accounts.Permissions("", ""), c.accounts.TopicPermissions("", "")
	d.GlobalParameters = c.GlobalParameters() // omits the cluster's id, which an importing RabbitMQ would adopt
	for i, p := range d.GlobalParameters {
		d.GlobalParameters[i].Value = validJSON(p.Value)
	}
}

// definedPolicies returns the policies or operator policies, with their definitions as stored.
func (c *Cluster) definedPolicies(vhost string, operator bool) []core.PolicyInfo {
	return slices.DeleteFunc(gather(c, vhost, c.policies, same), func(p core.PolicyInfo) bool { return p.Operator != operator })
}

func same[T any](item T) T { return item }

func newPolicy(p core.PolicyInfo) api.NewPolicy {
	return api.NewPolicy{Pattern: &p.Pattern, Definition: jsontable.DecodeRaw(p.Definition), ApplyTo: p.ApplyTo, Priority: p.Priority}
}

// settingParameters returns limits and operator policies, which RabbitMQ keeps as parameters.
func (c *Cluster) settingParameters(vhost string) []api.Parameter {
	rows := []api.Parameter{}
	add := func(component, vhost, name string, value any) {
		text, err := json.Marshal(value)
		if err != nil {
			c.log.Error("parameter", "component", component, "name", name, "error", err)
			return
		}
		rows = append(rows, api.Parameter{Component: component, Vhost: vhost, Name: name, Value: text})
	}
	for _, l := range c.VhostLimits(vhost) {
		add(api.ComponentLimits, l.Vhost, api.ParameterLimits, l.Value)
	}
	for _, p := range c.definedPolicies(vhost, true) {
		add(api.ComponentOperatorPolicy, p.Vhost, p.Name, newPolicy(p))
	}
	return rows
}

// Parameters lists runtime parameters.
func (c *Cluster) Parameters(vhost string) []api.Parameter {
	return append(c.settingParameters(vhost), gather(c, vhost, c.vhostParameters, bridgeParameter)...)
}

// ImportDefinitions implements admin.Definitions.
func (c *Cluster) ImportDefinitions(
	ctx context.Context, by, vhost string, skip bool, sources ...definitions.Source,
) (leftOut definitions.Faults, err error) {
	d, err := definitions.Read(vhost, sources...)
	if err != nil {
		return nil, err
	}
	c = c.scoped(ctx)
	c.importing.Lock()
	defer c.importing.Unlock()
	plan, err := definitions.Check(d, c.definitionState(), skip)
	if err := cmp.Or(c.Err(), err); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("%d users, %d vhosts, %d entries skipped", len(plan.Users), len(plan.Vhosts), len(plan.LeftOut))
	changes := &preview{Cluster: c}
	changes.dropUnchangedOfCluster(&plan)
	for i := range plan.Within {
		changes.dropUnchanged(&plan.Within[i])
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := errors.Join(checkBridgeOwners(ctx, by, &plan), c.checkLockout(ctx, &plan)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	if err := c.applyPlan(ctx, by, &plan); err != nil {
		return nil, fmt.Errorf("the definitions are valid, but only part of them was applied: import them again: %w", err)
	}
	c.audit.Keep(audit.Event{Event: "definitions_imported", By: by, Vhost: vhost, Text: text})
	return append(plan.LeftOut, plan.Ignored...), nil
}

// checkLockout refuses an import that would leave no administrator.
func (c *Cluster) checkLockout(ctx context.Context, p *definitions.Plan) error {
	changes := make([]api.NewUser, len(p.Users))
	for i, u := range p.Users {
		changes[i] = u.NewUser
	}
	return c.accounts.CheckLockout(ctx, changes...)
}

// definitionState returns the rules and the current state against which an import is validated.
func (c *Cluster) definitionState() definitions.State {
	state := DefinitionRules()
	state.Vhost = c.definedVhost
	state.CheckVhost = func(name string, v api.NewVhost) error {
		now, _ := c.accounts.Vhost(name)
		return errors.Join(accounts.CheckName("vhost name", name), describe(&entry.VhostPut{}, now, v))
	}
	checkGlobal := state.CheckGlobal
	state.CheckGlobal = func(p api.GlobalParameter) error {
		if err := checkGlobal(p); err != nil {
			return err
		}
		return c.checkGlobal(p.Name, p.Value)
	}
	state.HasUser = c.accounts.HasUser
	state.Objects = c.definedObjects
	return state
}

func checkDefinedVhost(name string, v api.NewVhost) error {
	var cmd entry.VhostPut
	return errors.Join(accounts.CheckName("vhost name", name), describe(&cmd, core.RegisteredVhost{}, v))
}

func (c *Cluster) definedVhost(name string) (v definitions.Vhost, ok bool) {
	limits, ok := c.limitsOf(name)
	if !ok {
		return v, false
	}
	home, _ := c.accounts.Vhost(name)
	return definitions.Vhost{Limits: *countsCommand(name, limits), QueueType: home.QueueType, Fragments: home.Fragments.Len()}, true
}

// definedObjects implements definitions.State.Objects.
func (c *Cluster) definedObjects(vhost string, of core.Selection) (exchanges []core.ExchangeInfo, queues []core.QueueInfo) {
	if of.Kind != core.OfQueue {
		exchanges = c.of(of).exchanges(newPace(), vhost)
	}
	if of.Kind != core.OfExchange {
		queues = all(c.of(of), newPace(), vhost, listQueues)
	}
	return exchanges, queues
}

// applyPlan applies a validated import, and is idempotent. It sets a vhost's limits last, because
// the import may have more objects than the limits allow.
func (c *Cluster) applyPlan(ctx context.Context, by string, p *definitions.Plan) error {
	if err := c.applyToCluster(ctx, by, p); err != nil {
		return err
	}
	for _, w := range p.Within {
		if err := c.applyToVhost(ctx, by, &w); err != nil {
			return fmt.Errorf("vhost '%s': %w", w.Vhost, err)
		}
	}
	return nil
}

func (c *Cluster) applyToCluster(ctx context.Context, by string, p *definitions.Plan) error {
	// The caller comes last, because it may give up its tag only once its successor exists.
	last := map[string]int{by: 1}
	slices.SortStableFunc(p.Users, func(a, b api.DefinedUser) int { return last[a.Name] - last[b.Name] })
	var users []api.NewUser
	listed := map[string]bool{} // a user's second entry must not wipe the password of its first
	for _, u := range p.Users {
		if u.Password == nil && u.PasswordHash == nil && !listed[u.Name] && !c.accounts.HasUser(u.Name) {
			u.PasswordHash = new(string) // a user who logs in with a certificate has no password
		}
		listed[u.Name] = true
		users = append(users, u.NewUser)
	}
	if err := c.accounts.PutUsers(ctx, by, users); err != nil {
		return fmt.Errorf("users: %w", err)
	}
	for _, u := range p.Users {
		for limit, value := range u.Limits {
			if err := c.accounts.SetUserLimit(ctx, by, u.Name, limit, value); err != nil {
				return fmt.Errorf("user '%s': %w", u.Name, err)
			}
		}
	}
	owner := accounts.LocalCaller(ctx, by) // gets every permission in new vhosts, as in RabbitMQ
	if p.Restores {
		owner = ""
	}
	if err := c.setGlobals(ctx, by, p.Globals, true); err != nil { // placement rules first: they choose the vhosts' groups
		return err
	}
	for _, v := range p.Vhosts {
		if _, err := c.putVhost(ctx, by, owner, v.Name, v.New(), true); err != nil {
			return fmt.Errorf("vhost '%s': %w", v.Name, err)
		}
	}
	if err := c.accounts.SetPermission(ctx, by, p.Permissions...); err != nil {
		return fmt.Errorf("permissions: %w", err)
	}
	if err := c.accounts.SetTopicPermission(ctx, by, p.TopicPermissions...); err != nil {
		return fmt.Errorf("topic permissions: %w", err)
	}
	return c.setGlobals(ctx, by, p.Globals, false)
}

// setGlobals sets either the placement rules among the parameters, or all the others.
func (c *Cluster) setGlobals(ctx context.Context, by string, globals []api.GlobalParameter, rules bool) error {
	for _, x := range globals {
		if rules != (x.Name == placement.Parameter) {
			continue
		}
		if err := c.SetGlobalParameter(ctx, by, x.Name, x.Value); err != nil {
			return fmt.Errorf("global parameter '%s': %w", x.Name, err)
		}
	}
	return nil
}

func (c *Cluster) applyToVhost(ctx context.Context, by string, w *definitions.Within) error {
	for _, cmd := range w.Policies {
		if err := c.setPolicy(ctx, by, cmd); err != nil {
			return err
		}
	}
	if err := c.declareAll(ctx, by, w.Vhost, w.Objects); err != nil {
		return err
	}
	for _, p := range w.Parameters {
		importer := accounts.ActingUser(ctx, by)
		owner := definitions.OwnerOf(p, importer)
		if err := c.setOwnedParameter(ctx, definitions.OwnerOf(p, by), owner, p.Component, w.Vhost, p.Name, p.Value); err != nil {
			return err
		}
		if owner != importer { // the previous audit line names only the owner
			c.audit.Keep(audit.Event{Event: "parameter_restored", By: by, User: owner, Vhost: w.Vhost, Text: p.Component + " " + p.Name})
		}
	}
	for limit, value := range w.Limits {
		if err := c.SetVhostLimit(ctx, by, w.Vhost, limit, value); err != nil {
			return err
		}
	}
	return nil
}

// declareAll applies an import's declarations to a vhost, in pipelined chunks.
func (c *Cluster) declareAll(ctx context.Context, by, vhost string, commands []entry.Addressed) error {
	if len(commands) == 0 {
		return nil
	}
	if v, _ := c.accounts.Vhost(vhost); v.Fragments != "" {
		return c.declareInFragments(ctx, by, v, commands)
	}
	t, err := c.trusted(ctx, by, vhost)
	if err != nil {
		return err
	}
	defer t.End()
	for len(commands) > 0 {
		chunk := commands[:min(len(commands), importChunk)]
		commands = commands[len(chunk):]
		for _, cmd := range chunk {
			t.DoValidated(cmd)
		}
		for range chunk {
			if _, err := t.answer(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// DefinitionRules returns the checks of an import that do not depend on a cluster's state.
func DefinitionRules() definitions.State {
	return definitions.State{
		HasUser:       func(string) bool { return false },
		Objects:       func(string, core.Selection) ([]core.ExchangeInfo, []core.QueueInfo) { return nil, nil },
		CheckExchange: accounts.CheckTopicExchange,
		CheckUser:     accounts.CheckUser,
		CheckVhost:    checkDefinedVhost,
		CheckGlobal: func(p api.GlobalParameter) error {
			_, err := parameterText(p.Name, p.Value)
			if err == nil && p.Name == identity.OAuthName {
				err = identity.CheckOAuth(p.Value)
			} else if err == nil && p.Name == ldap.Parameter {
				_, err = ldap.ParseRules(p.Value)
			} else if err == nil && p.Name == placement.Parameter && len(p.Value) > 0 {
				_, err = placement.Parse(p.Value)
			}
			return err
		},
	}
}
