package agreed

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Kind is the kind of an Object. The numbers are stored, and objects are deleted in their order.
type Kind uint8

// The kinds of objects. The first three are a vhost's topology.
const (
	Binding Kind = iota
	Queue
	Exchange
	Policy
	OperatorPolicy
	Limits
	TopicPermission
	Permission
	User
)

// Topology reports whether applications declare objects of this kind.
func (k Kind) Topology() bool { return k <= Exchange }

// Object is one definition of a vhost. A permission has its user's name, and a binding its destination's.
type Object struct {
	Kind Kind
	Name string
	// Exchange is the source of a binding, or the exchange of a topic permission.
	Exchange string
	// These fields belong to a binding.
	DestinationKind, RoutingKey, Arguments string
}

// Key identifies an Object in a Record.
type Key struct {
	Kind Kind
	hash uint64
}

// Key returns the object's key.
func (o Object) Key() Key {
	return Key{o.Kind, xxhash.Sum64(fmt.Appendf(nil, "%q%q%q%q%q", o.Name, o.Exchange, o.DestinationKind, o.RoutingKey, o.Arguments))}
}

func (o Object) String() string {
	switch o.Kind {
	case Binding:
		return fmt.Sprintf("the binding of %s '%s' to exchange '%s' with key '%s'", o.DestinationKind, o.Name, o.Exchange, o.RoutingKey)
	case Limits:
		return "the set of the vhost's limits"
	case TopicPermission:
		return fmt.Sprintf("the topic permission of user '%s' for exchange '%s'", o.Name, o.Exchange)
	}
	nouns := map[Kind]string{
		Queue: "queue", Exchange: "exchange", Policy: "policy", OperatorPolicy: "operator policy",
		Permission: "the permission of user", User: "user",
	}
	return nouns[o.Kind] + " '" + o.Name + "'"
}

// Digest stands for an object's settings. 0 means that a broker lacks the object.
type Digest uint32

// DigestOf returns the digest of settings that JSON can represent. The order of an object's keys does not matter.
func DigestOf(settings ...any) Digest {
	var plain any
	text, _ := json.Marshal(settings)
	_ = json.Unmarshal(text, &plain)
	text, _ = json.Marshal(plain)
	return max(Digest(xxhash.Sum64(text)), 1)
}

// Objects are a vhost's definitions at one broker.
type Objects map[Object]Digest

// Access returns the users, permissions, policies and limits of a vhost at both brokers, from their whole definitions. It has
// only the users who have a tag, or a permission for the vhost, at either broker.
func Access(there, here *api.Definitions, vhostThere, vhostHere string) (atRabbitMQ, inCluster Objects) {
	atRabbitMQ, inCluster = rules(there, vhostThere), rules(here, vhostHere)
	relevant := map[string]bool{}
	for _, u := range slices.Concat(there.Users, here.Users) {
		permission := Object{Kind: Permission, Name: u.Name}
		if len(tagsOf(&u)) > 0 || atRabbitMQ[permission] != 0 || inCluster[permission] != 0 {
			relevant[u.Name] = true
		}
	}
	atRabbitMQ.addUsers(there, relevant)
	inCluster.addUsers(here, relevant)
	return atRabbitMQ, inCluster
}

func tagsOf(u *api.DefinedUser) []string {
	if u.Tags == nil {
		return nil
	}
	return slices.Sorted(slices.Values(*u.Tags))
}

func (all Objects) addUsers(d *api.Definitions, names map[string]bool) {
	for _, u := range d.Users {
		if names[u.Name] {
			all[Object{Kind: User, Name: u.Name}] = DigestOf(u.PasswordHash, strings.Join(tagsOf(&u), ","), fmt.Sprint(u.Limits))
		}
	}
}

func rules(d *api.Definitions, vhost string) Objects {
	all := Objects{}
	for _, p := range d.Permissions {
		if p.Vhost == vhost {
			all[Object{Kind: Permission, Name: p.User}] = DigestOf(p.Configure, p.Write, p.Read)
		}
	}
	for _, p := range d.TopicPermissions {
		if p.Vhost == vhost {
			all[Object{Kind: TopicPermission, Name: p.User, Exchange: p.Exchange}] = DigestOf(p.Write, p.Read)
		}
	}
	for _, p := range d.Policies {
		if p.Vhost == vhost {
			all[Object{Kind: Policy, Name: p.Name}] = DigestOf(p.NewPolicy)
		}
	}
	for _, p := range d.Parameters {
		switch {
		case p.Vhost != vhost:
		case p.Component == api.ComponentOperatorPolicy:
			all[Object{Kind: OperatorPolicy, Name: p.Name}] = DigestOf(p.Value)
		case p.Component == api.ComponentLimits && api.WithoutBudget(p.Value) != nil:
			all[Object{Kind: Limits}] = DigestOf(api.WithoutBudget(p.Value))
		}
	}
	return all
}
