package management

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// PreviewDefinitions validates an import, and returns the changes that it would make without making
// them.
func (c *Cluster) PreviewDefinitions(vhost string, skip bool, sources ...definitions.Source) (api.ImportPreview, error) {
	p := preview{Cluster: c, out: api.ImportPreview{Made: []api.Defined{}, Changed: []api.Defined{}, LeftOut: []string{}}}
	d, err := definitions.Read(vhost, sources...)
	if err != nil {
		return p.out, err
	}
	plan, err := definitions.Check(d, c.definitionState(), skip)
	if err != nil {
		return p.out, err
	}
	p.dropUnchangedOfCluster(&plan)
	for i := range plan.Within {
		p.within(&plan.Within[i])
	}
	p.out.LeftOut = append(append(p.out.LeftOut, plan.LeftOut...), plan.Ignored...)
	return p.out, c.checkLockout(c.scoped(context.Background()).request.ctx, &plan)
}

type preview struct {
	*Cluster
	out api.ImportPreview
}

// note records an object in the preview as created, changed or unchanged, and reports whether it is unchanged.
func (p *preview) note(kind, vhost, name string, there, same bool) bool {
	x := api.Defined{Kind: kind, Vhost: vhost, Name: name}
	switch {
	case !there:
		p.out.Made = append(p.out.Made, x)
	case !same:
		p.out.Changed = append(p.out.Changed, x)
	default:
		p.out.Left++
	}
	return there && same
}

// deleteUnchanged removes the unchanged items, unless they follow a change with the same key, which they would undo.
func deleteUnchanged[T any, K comparable](list []T, key func(T) K, unchanged func(T) bool) []T {
	changed := map[K]bool{}
	return slices.DeleteFunc(list, func(x T) bool {
		if !unchanged(x) {
			changed[key(x)] = true
		}
		return !changed[key(x)]
	})
}

// dropUnchangedOfCluster is dropUnchanged for an import's users, vhosts and permissions.
func (p *preview) dropUnchangedOfCluster(plan *definitions.Plan) {
	plan.Users = deleteUnchanged(plan.Users, func(u api.DefinedUser) string { return u.Name }, func(u api.DefinedUser) bool {
		old, there := p.accounts.User(u.Name)
		unchanged := p.note("user", "", u.Name, there, sameUser(&old, &u))
		if there && !sameLogin(&old, &u) {
			p.out.Changed[len(p.out.Changed)-1].EndsLogins = true
		}
		return unchanged
	})
	plan.Vhosts = deleteUnchanged(plan.Vhosts, func(v api.DefinedVhost) string { return v.Name }, func(v api.DefinedVhost) bool {
		old, there := p.accounts.Vhost(v.Name)
		// A repeated import must finish the creation that an earlier one has left incomplete.
		return p.note("vhost", "", v.Name, there, sameVhost(&old, v.New())) && old.Fragments == "" &&
			askGroup(p.Cluster, old, vhostByID, old.ID).Value == vhosts.Held(old)
	})
	permissionKey := func(x api.Permission) [2]string { return [2]string{x.User, x.Vhost} }
	plan.Permissions = deleteUnchanged(plan.Permissions, permissionKey, func(x api.Permission) bool {
		old := p.accounts.Permissions(x.User, x.Vhost)
		return p.note("permission", x.Vhost, x.User, len(old) > 0, slices.Contains(old, x))
	})
	topicKey := func(x api.TopicPermission) [3]string { return [3]string{x.User, x.Vhost, x.Exchange} }
	plan.TopicPermissions = deleteUnchanged(plan.TopicPermissions, topicKey, func(x api.TopicPermission) bool {
		old := p.accounts.TopicPermissions(x.User, x.Vhost)
		there := slices.ContainsFunc(old, func(o api.TopicPermission) bool { return o.Exchange == x.Exchange })
		return p.note("topic permission", x.Vhost, x.User+" at "+x.Exchange, there, slices.Contains(old, x))
	})
	globals := byKey(p.GlobalParameters(), func(x api.GlobalParameter) string { return x.Name })
	for _, x := range plan.Globals {
		old, there := globals[x.Name]
		p.note("global parameter", "", x.Name, there, definitions.SameJSON(old.Value, x.Value))
	}
}

// sameUser reports whether an import leaves a user unchanged.
func sameUser(old *api.User, u *api.DefinedUser) bool {
	for limit, value := range u.Limits {
		if had, ok := old.Limits[limit]; !ok || had != value {
			return false
		}
	}
	otherAlgorithm := u.PasswordHash != nil && u.HashingAlgorithm != "" && u.HashingAlgorithm != old.HashingAlgorithm
	return sameLogin(old, u) && !otherAlgorithm
}

// sameLogin reports whether a user keeps its password and tags. A plaintext password always counts as a change.
func sameLogin(old *api.User, u *api.DefinedUser) bool {
	var tags api.Tags
	if u.Tags != nil {
		tags = *u.Tags
	}
	return u.Password == nil && (u.PasswordHash == nil || *u.PasswordHash == old.PasswordHash) && slices.Equal(tags, api.Tags(old.Tags))
}

// sameVhost reports whether an import leaves a vhost unchanged. Omitted fields keep their values.
func sameVhost(old *core.RegisteredVhost, v api.NewVhost) bool {
	return (v.Description == nil || *v.Description == old.Description) &&
		(v.DefaultQueueType == nil || cmp.Or(*v.DefaultQueueType, "classic") == cmp.Or(old.QueueType, "classic")) &&
		(v.Tags == nil || slices.Equal(*v.Tags, api.Tags(old.Tags))) && (v.Protected == nil || *v.Protected == old.Protected) &&
		!v.ChangesTracing(old.Tracing)
}

// byKey indexes a list. Of items with the same key the last counts.
func byKey[T any, K comparable](list []T, key func(T) K) map[K]T {
	index := make(map[K]T, len(list))
	for _, x := range list {
		index[key(x)] = x
	}
	return index
}

// lastOfEach removes the items that a later one with the same key replaces.
func lastOfEach[T any, K comparable](list []T, key func(T) K) (out []T) {
	last := make(map[K]int, len(list))
	for i, x := range list {
		last[key(x)] = i
	}
	for i, x := range list {
		if last[key(x)] == i {
			out = append(out, x)
		}
	}
	return out
}

// dropUnchanged records an import's policies and bridges in the preview, and removes from the
// import those that stay as they are. The import and its dry run both use it. Setting a bridge
// again would make the importer its owner.
func (p *preview) dropUnchanged(w *definitions.Within) {
	kinds := map[bool]string{false: "policy", true: "operator policy"}
	policies := byKey(p.policies(newPace(), w.Vhost), func(x core.PolicyInfo) [2]string { return [2]string{kinds[x.Operator], x.Name} })
	policyKey := func(x *entry.PolicySet) [2]string { return [2]string{kinds[x.Operator], x.Name} }
	w.Policies = slices.DeleteFunc(lastOfEach(w.Policies, policyKey), func(x *entry.PolicySet) bool {
		old, there := policies[policyKey(x)]
		return p.note(kinds[x.Operator], w.Vhost, x.Name, there, samePolicy(&old, x))
	})
	bridgeKey := func(x api.Parameter) [2]string { return [2]string{x.Component, x.Name} }
	bridges := byKey(gather(p.Cluster, w.Vhost, p.vhostParameters, bridgeParameter), bridgeKey)
	w.Parameters = slices.DeleteFunc(lastOfEach(w.Parameters, bridgeKey), func(x api.Parameter) bool {
		old, there := bridges[bridgeKey(x)]
		return p.note(x.Component, w.Vhost, x.Name, there, there && definitions.SameJSON(old.Value, x.Value))
	})
}

func (p *preview) within(w *definitions.Within) {
	p.dropUnchanged(w)
	there := map[[4]string]bool{}
	for _, b := range p.bindings(newPace(), w.Vhost) {
		there[bindingID(&b)] = true
	}
	p.out.Left += w.Present
	for _, cmd := range w.Objects {
		if b := bindingOfCommand(cmd); b != nil {
			p.note("binding", w.Vhost, bindingText(b), there[bindingID(b)], true)
		} else {
			kind, name := objectOf(cmd)
			p.note(kind, w.Vhost, name, false, true)
		}
	}
	limits, _ := p.limitsOf(w.Vhost)
	for limit, value := range w.Limits {
		had := storedLimit(limits, limit)
		p.note("limit", w.Vhost, limit, had >= 0 || value < 0, had == max(value, -1))
	}
}

func samePolicy(old *core.PolicyInfo, x *entry.PolicySet) bool {
	return old.Pattern == x.Pattern && old.ApplyTo == x.ApplyTo && old.Priority == x.Priority &&
		reflect.DeepEqual(jsontable.Decode(old.Definition), jsontable.Decode(x.Definition))
}

// objectOf returns the kind and name of the object that a command declares.
func objectOf(cmd entry.Addressed) (kind, name string) {
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		return "exchange", x.Name
	case *entry.QueueDeclare:
		return "queue", x.Name
	}
	return "object", fmt.Sprint(cmd.Kind())
}

// bindingOfCommand returns the binding that a command creates, or nil.
func bindingOfCommand(cmd entry.Addressed) *core.BindingInfo {
	switch x := cmd.(type) {
	case *entry.QueueBind:
		return &core.BindingInfo{Source: x.Source, Destination: x.Destination, ToQueue: true, Key: x.Key, Arguments: x.Arguments}
	case *entry.ExchangeBind:
		return &core.BindingInfo{Source: x.Source, Destination: x.Destination, Key: x.Key, Arguments: x.Arguments}
	}
	return nil
}

// bindingID identifies a binding within its vhost.
func bindingID(b *core.BindingInfo) [4]string {
	return [4]string{b.Source, fmt.Sprint(b.ToQueue), b.Destination, uniqueKeyOf(b.Key, jsontable.Sorted(b.Arguments))}
}

// bindingText describes a binding for people, with its routing key and arguments as they were
// written.
func bindingText(b *core.BindingInfo) string {
	text := b.Source + " to exchange " + b.Destination
	if b.ToQueue {
		text = b.Source + " to queue " + b.Destination
	}
	if b.Key != "" {
		text += " by " + b.Key
	}
	if len(b.Arguments) > 0 {
		arguments, _ := json.Marshal(jsontable.Decode(b.Arguments)) // cannot fail: the arguments came from JSON
		text += " with " + string(arguments)
	}
	return text
}
