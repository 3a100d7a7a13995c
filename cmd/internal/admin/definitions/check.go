package definitions

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// State is the cluster's current content, and the checks for entries that the dry run on a state
// machine does not cover.
type State struct {
	HasUser func(name string) bool
	// Vhost returns the settings of a vhost, or false if it does not exist.
	Vhost func(name string) (Vhost, bool)
	// Objects returns at least the selected exchanges and queues of a vhost.
	Objects func(vhost string, of core.Selection) ([]core.ExchangeInfo, []core.QueueInfo)
	// CheckUser, CheckVhost and CheckExchange apply the API's rules. CheckExchange is for the
	// exchanges of topic permissions.
	CheckUser     func(name string, u api.NewUser) error
	CheckVhost    func(name string, v api.NewVhost) error
	CheckExchange func(name string) error
	// CheckGlobal checks the name and the size of a parameter.
	CheckGlobal func(api.GlobalParameter) error
}

// Vhost has the current settings of one vhost.
type Vhost struct {
	Limits    entry.VhostLimit
	QueueType string // the default queue type
	Fragments int    // 0 for an ordinary vhost
}

// Plan has the changes that a valid file requires, in the order in which they are applied.
type Plan struct {
	Users            []api.DefinedUser
	Vhosts           []api.DefinedVhost
	Permissions      []api.Permission
	TopicPermissions []api.TopicPermission
	Globals          []api.GlobalParameter
	Within           []Within // by vhost
	LeftOut          Faults   // the skipped entries, with the reasons
	Ignored          Faults   // what the file says of valid entries, and the import does not do
	Restores         bool     // the file is Understudy's own export, so the result must equal it
}

// Within is the part of an import's planned changes that applies to one vhost.
type Within struct {
	Vhost      string
	Policies   []*entry.PolicySet
	Objects    []entry.Addressed // declarations and bindings, on channel Channel
	Limits     map[string]int64  // see api.VhostLimitNames
	Parameters []api.Parameter   // shovel and federation parameters
	queueType  string            // the default after the import
	fragmented bool
	Present    int // counts the file's exchanges and queues that already exist; Objects omits them
}

// refusal returns an error if the vhost is fragmented and does not support a command.
func (w *Within) refusal(cmd entry.Command) error {
	if !w.fragmented {
		return nil
	}
	if text := core.FragmentRefusalAt(feature.Floor, w.Vhost, cmd); text != "" {
		return errors.New(text)
	}
	return nil
}

// Channel is the number of the channel on which an import submits its commands.
const Channel = 1

// check holds the state of one file's validation.
type check struct {
	faults Faults
	file   *File
	text   json.RawMessage // the current entry
	place  string          // the position of the current entry in the file
	places map[any]string  // the position of each command's entry
	skip   bool            // omit invalid entries, and also report the entries that depend on them
	partly map[string]bool // sections with unreadable entries; failed references into them are not reported
	faulty map[string]bool // invalid objects, by vhost+called(cmd); their bindings are not reported
	have   State
	users  map[string]bool
	vhosts map[string]*Within
	seen   map[string]json.RawMessage // the queues and exchanges that the file has declared so far
	plan   Plan
}

// Check validates a file against the cluster's state, and returns the plan for importing it.
// Existing queues, exchanges and bindings stay unchanged; everything else is overwritten. An error
// is a Faults with all errors except those caused by another. With skip, Check never fails: the
// plan has the valid entries, and lists the others in LeftOut.
func Check(d *File, have State, skip bool) (Plan, error) {
	c := &check{
		faults: slices.Clone(d.faults), places: map[any]string{}, skip: skip, partly: d.partly, faulty: map[string]bool{}, have: have,
		users: map[string]bool{}, vhosts: map[string]*Within{}, seen: map[string]json.RawMessage{}, file: d,
		plan: Plan{Restores: d.ours, Ignored: slices.Clone(d.ignored)},
	}
	if skip {
		c.partly = nil
	}
	each(c, d, "users", d.Users, c.user)
	each(c, d, "vhosts", d.Vhosts, c.vhost)
	each(c, d, "permissions", d.Permissions, c.permission)
	each(c, d, "topic_permissions", d.TopicPermissions, c.topicPermission)
	each(c, d, "parameters", d.Parameters, c.parameter)
	each(c, d, "global_parameters", d.GlobalParameters, c.global)
	each(c, d, "policies", d.Policies, func(p api.DefinedPolicy) {
		c.policy("policies", p.Vhost, p.Name, p.NewPolicy, false, exactIn(p.Exact))
	})
	each(c, d, "exchanges", d.Exchanges, c.exchange)
	each(c, d, "queues", d.Queues, c.queue)
	each(c, d, "bindings", d.Bindings, c.binding)
	for _, vhost := range slices.Sorted(maps.Keys(c.vhosts)) {
		c.rehearse(c.vhosts[vhost])
		c.plan.Within = append(c.plan.Within, *c.vhosts[vhost])
	}
	if skip {
		c.plan.LeftOut = c.faults
		return c.plan, nil
	}
	return c.plan, c.faults.or()
}

// each validates the entries of one section of the file.
func each[T any](c *check, d *File, section string, entries []T, validate func(T)) {
	for i, x := range entries {
		c.place = d.places[section][i]
		c.text = d.texts[section][i]
		c.keys(section, c.text, reflect.TypeFor[T]())
		validate(x)
	}
}

// fault records an error in the current entry.
func (c *check) fault(format string, args ...any) {
	c.faults = append(c.faults, c.place+": "+fmt.Sprintf(format, args...))
}

// ignore records a part of the current entry that has no effect.
func (c *check) ignore(format string, args ...any) {
	c.plan.Ignored.add("%s: %s", c.place, fmt.Sprintf(format, args...))
}

// keys reports the keys of an object that its type lacks. One that resembles a missing key is a fault, because the
// entry would be created without that value, and no later import changes a queue.
func (c *check) keys(section string, text json.RawMessage, t reflect.Type) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(text, &members) // anything else has no keys
	var missing []string
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		before := len(members)
		if name == "metadata" {
			c.keys(section, members[name], f.Type.Elem())
		}
		maps.DeleteFunc(members, func(key string, _ json.RawMessage) bool { return strings.EqualFold(key, name) })
		if len(members) == before && len(name) >= stemBytes {
			missing = append(missing, name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		at := slices.IndexFunc(missing, func(name string) bool { return strings.HasPrefix(strings.ToLower(key), name[:stemBytes]) })
		switch {
		case saysNothing(members[key]), section == "vhosts" && key == "limits" && c.file.hasLimits():
		case at >= 0:
			c.fault("%s: unknown key %.100q: did you mean %q?", section, key, missing[at])
		default:
			c.ignore("%s: the key %.100q has no effect", section, key)
		}
	}
}

// stemBytes is the length of the common start by which an unknown key resembles a known one, as args does arguments.
const stemBytes = 3

// saysNothing reports whether a JSON value has only what an export writes for something that is not set.
func saysNothing(text json.RawMessage) bool {
	var members map[string]json.RawMessage
	if json.Unmarshal(text, &members) != nil {
		return unsetValue.Match(text)
	}
	return !slices.ContainsFunc(slices.Collect(maps.Values(members)), func(x json.RawMessage) bool { return !unsetValue.Match(x) })
}

var unsetValue = regexp.MustCompile(`^(null|false|"(|classic|undefined)"|\[\s*\])$`)

// sound reports whether validation has found no new error. before is the earlier number of errors.
func (c *check) sound(before int) bool { return len(c.faults) == before }

func (c *check) user(u api.DefinedUser) {
	before := len(c.faults)
	if err := c.have.CheckUser(u.Name, u.NewUser); err != nil {
		c.fault("users: '%s': %s", u.Name, oneLine(err))
	}
	for limit, value := range u.Limits {
		if (limit != "max-connections" && limit != "max-channels") || value >= math.MaxUint32 {
			c.fault("users: '%s': limit %s: %d: the limits are max-connections and max-channels", u.Name, limit, value)
		}
	}
	if c.sound(before) {
		c.plan.Users = append(c.plan.Users, u)
	}
	c.users[u.Name] = c.users[u.Name] || c.sound(before) || !c.skip
}

func (c *check) vhost(v api.DefinedVhost) {
	if err := c.have.CheckVhost(v.Name, v.New()); err != nil {
		c.fault("vhosts: '%s': %s", v.Name, oneLine(err))
		if c.skip {
			return
		}
	}
	if c.vhosts[v.Name] == nil {
		have, _ := c.have.Vhost(v.Name)
		fragmented := v.New().Fragments != nil && *v.New().Fragments > 1
		c.vhosts[v.Name] = &Within{
			Vhost:      v.Name,
			Limits:     map[string]int64{},
			queueType:  have.QueueType,
			fragmented: have.Fragments > 0 || fragmented,
		}
	}
	if kind := v.New().DefaultQueueType; kind != nil {
		c.vhosts[v.Name].queueType = *kind
	}
	c.plan.Vhosts = append(c.plan.Vhosts, v)
}

// within returns the import's planned changes for a vhost. If the vhost does not exist it returns
// nil, and records an error unless an earlier error may be the cause.
func (c *check) within(section, name, vhost string) *Within {
	if w := c.vhosts[vhost]; w != nil {
		return w
	}
	have, ok := c.have.Vhost(vhost)
	if !ok {
		if vhost == "" {
			c.fault("%s: '%s' names no vhost: import the definitions of a single vhost with --vhost", section, name)
		} else if c.skip || !c.partly["vhosts"] {
			c.fault("%s: '%s': vhost '%s' not found", section, name, vhost)
		}
		return nil
	}
	w := &Within{Vhost: vhost, Limits: map[string]int64{}, queueType: have.QueueType, fragmented: have.Fragments > 0}
	c.vhosts[vhost] = w
	return w
}

// granted validates the user, vhost and patterns of a permission or a topic permission.
func (c *check) granted(section, user, vhost string, patterns ...string) (sound bool) {
	before := len(c.faults)
	if !c.users[user] && !c.have.HasUser(user) && !c.partly["users"] {
		c.fault("%s: user '%s' not found", section, user)
	}
	w := c.within(section, user, vhost)
	for _, p := range patterns {
		if err := auth.CheckPattern(p); err != nil {
			c.fault("%s: '%s': %s", section, user, oneLine(err))
		}
	}
	return w != nil && c.sound(before)
}

func (c *check) permission(p api.Permission) {
	if c.granted("permissions", p.User, p.Vhost, p.Configure, p.Write, p.Read) {
		c.plan.Permissions = append(c.plan.Permissions, p)
	}
}

func (c *check) topicPermission(p api.TopicPermission) {
	if err := c.have.CheckExchange(p.Exchange); err != nil {
		c.fault("topic_permissions: '%s': %s", p.User, oneLine(err))
	} else if c.granted("topic_permissions", p.User, p.Vhost, p.Write, p.Read) {
		c.plan.TopicPermissions = append(c.plan.TopicPermissions, p)
	}
}

func (c *check) parameter(p api.Parameter) {
	switch p.Component {
	case api.ComponentOperatorPolicy:
		var policy api.NewPolicy
		if err := jsontext.Unmarshal(p.Value, &policy); err != nil {
			c.fault("parameters: operator policy '%s': %v", p.Name, jsontext.Explain(err))
			return
		}
		c.keys("operator policies", p.Value, reflect.TypeOf(policy))
		c.policy("operator policies", p.Vhost, p.Name, policy, true, exactIn(p.Exact))
	case api.ComponentLimits:
		c.limits(p)
	default:
		if !bridge.Known(p.Component) {
			c.fault("parameters: '%s' in vhost '%s': component %s not found", p.Name, p.Vhost, p.Component)
			return
		}
		c.bridge(p)
	}
}

func (c *check) bridge(p api.Parameter) {
	w := c.within("parameters", p.Name, p.Vhost)
	err := errors.Join(bridge.Check(p.Component, p.Name, p.Value), c.have.CheckGlobal(api.GlobalParameter{Name: p.Name, Value: p.Value}))
	if err != nil {
		c.fault("parameters: %s '%s' in vhost '%s': %s", p.Component, p.Name, p.Vhost, oneLine(err))
	} else if w != nil {
		w.Parameters = append(w.Parameters, p)
	}
}

func (c *check) limits(p api.Parameter) {
	var values map[string]int64
	if err := jsontext.Unmarshal(p.Value, &values); err != nil {
		c.fault("parameters: limits of vhost '%s': %v", p.Vhost, jsontext.Explain(err))
		return
	}
	w := c.within("parameters", "limits", p.Vhost)
	for limit, value := range values {
		if !slices.Contains(api.VhostLimitNames, limit) {
			c.fault("parameters: limits of vhost '%s': unknown limit '%s'", p.Vhost, limit)
		} else if w != nil {
			w.Limits[limit] = value
		}
	}
}

// global adds a global parameter to the plan. Unknown parameters are kept for other tools. The
// file's cluster id is ignored, because each cluster has its own.
func (c *check) global(p api.GlobalParameter) {
	switch err := c.have.CheckGlobal(p); {
	case p.Name == "internal_cluster_id", err == nil && len(p.Value) == 0: // setting no value would delete it
	case err != nil:
		c.fault("global_parameters: '%s': %s", p.Name, oneLine(err))
	default:
		c.plan.Globals = append(c.plan.Globals, p)
	}
}

func (c *check) policy(section, vhost, name string, p api.NewPolicy, operator bool, exact api.Exact) {
	w := c.within(section, name, vhost)
	if w == nil {
		return
	}
	unknown := unknownKeys(p)
	if len(unknown) > 0 && exact.Legacy {
		c.ignore("%s: '%s' in vhost '%s': %q have no effect", section, name, vhost, unknown)
	} else if len(unknown) > 0 && c.skip && len(unknown) < len(p.Definition) { // the policy's other keys still apply
		c.fault("%s: '%s' in vhost '%s': %q are not recognised policy settings", section, name, vhost, unknown)
		p.Definition = maps.Clone(p.Definition)
		maps.DeleteFunc(p.Definition, func(key string, _ json.RawMessage) bool { return slices.Contains(unknown, key) })
	}
	cmd, err := policyCommand(vhost, exactText(name, exact.Name), p, operator, exact.Legacy)
	if err == nil {
		err = w.refusal(cmd)
	}
	if err != nil {
		c.fault("%s: '%s' in vhost '%s': %s", section, name, vhost, oneLine(err))
		return
	}
	w.Policies = append(w.Policies, cmd)
}

// PolicyCommand validates a policy, and returns the command that sets it.
func PolicyCommand(vhost, name string, p api.NewPolicy, operator bool) (*entry.PolicySet, error) {
	return policyCommand(vhost, name, p, operator, false)
}

// policyCommand returns the command that sets a policy. legacy skips the full validation, for a
// policy that an earlier version has accepted.
func policyCommand(vhost, name string, p api.NewPolicy, operator, legacy bool) (*entry.PolicySet, error) {
	if p.Pattern == nil || len(p.Definition) == 0 {
		return nil, fmt.Errorf("a policy needs a pattern and a definition with at least one key")
	}
	definition, err := jsontable.Encode(p.Definition)
	if err != nil {
		return nil, fmt.Errorf("definition of policy '%s': %w", name, err)
	}
	cmd := &entry.PolicySet{
		Vhost: vhost, Name: name, Pattern: *p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Operator: operator, Definition: definition,
	}
	if cmd.ApplyTo == "" {
		cmd.ApplyTo = "all"
	}
	if err := validatePolicy(cmd); err != nil && !legacy {
		return nil, err
	}
	return cmd, core.CheckPolicy(cmd)
}

func unknownKeys(p api.NewPolicy) []string {
	definition, _ := jsontable.Encode(p.Definition) // policyCommand reports an error
	return core.UnknownPolicyKeys(definition)
}

func validatePolicy(cmd *entry.PolicySet) error {
	if err := session.ValidatePolicy(cmd); err != nil {
		return err
	}
	if unknown := core.UnknownPolicyKeys(cmd.Definition); len(unknown) > 0 {
		return fmt.Errorf("validation failed: policy '%s': %q are not recognised policy settings", cmd.Name, unknown)
	}
	return nil
}

// oneLine keeps joined errors on one line.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
