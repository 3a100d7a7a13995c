package bridge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
)

// Federated is an exchange or queue whose policy has federation keys.
type Federated struct {
	Name  string
	Queue bool
	Keys  map[string]string // the policy's federation keys; see Upstreams
	// Author is the record of the user who set the policy (ComponentPolicyAuthor). It is zero for a
	// policy that an older release has stored without one.
	Author Bridge
}

// ComponentPolicyAuthor is the component of the hidden parameters that record which user set a
// federating policy. Such a parameter has the policy's name.
const ComponentPolicyAuthor = "federation-policy-author"

const keyUpstreamPattern = "federation-upstream-pattern"

// Upstreams holds the keys of a policy that select federation upstreams.
var Upstreams = []string{ComponentUpstream, ComponentUpstreamSet, keyUpstreamPattern}

// link is the JSON in Bridge.Value of a federation link.
type link struct {
	Upstream   string         `json:"upstream"`
	Resource   string         `json:"resource"`
	Definition map[string]any `json:"definition"`
	Refusal    string         `json:"refusal,omitempty"` // the reason why the link must not run
}

// member is one federation upstream, as selected by a policy or by an entry of an upstream set.
type member struct {
	set       Bridge // zero if the policy selects the upstream directly
	overrides map[string]any
}

// upstreamIndex holds a vhost's federation parameters.
type upstreamIndex struct {
	upstreams map[string]Bridge
	sets      map[string][]member
	matches   map[string][]string // the upstreams' names, by pattern
}

// Links returns the bridges between a vhost's federated exchanges and queues and their upstreams.
func Links(parameters []Bridge, list []Federated, isAdministrator func(user string) bool) (links []Bridge) {
	index := indexUpstreams(parameters)
	for _, x := range list {
		if x.Name == "" || strings.HasPrefix(x.Name, internalPrefix) {
			continue
		}
		for name, m := range index.selectedBy(x.Keys) {
			if up, known := index.upstreams[name]; known {
				links = append(links, newLink(&x, &up, &m, isAdministrator))
			}
		}
	}
	return links
}

func indexUpstreams(parameters []Bridge) *upstreamIndex {
	index := &upstreamIndex{upstreams: map[string]Bridge{}, sets: map[string][]member{}, matches: map[string][]string{}}
	for _, p := range parameters {
		switch p.Component {
		case ComponentUpstream:
			p.Value = p.CurrentValue()
			index.upstreams[p.Name] = p
		case ComponentUpstreamSet:
			var set []map[string]any
			_ = json.Unmarshal([]byte(p.Value), &set) // it was checked when it was set
			for _, overrides := range set {
				index.sets[p.Name] = append(index.sets[p.Name], member{p, overrides})
			}
		}
	}
	return index
}

// selectedBy returns the upstreams that a policy's keys select, by name.
func (index *upstreamIndex) selectedBy(keys map[string]string) map[string]member {
	selected := map[string]member{}
	if name := keys[ComponentUpstream]; name != "" {
		selected[name] = member{}
	}
	if pattern := keys[keyUpstreamPattern]; pattern != "" {
		for _, name := range index.matching(pattern) {
			selected[name] = member{}
		}
	}
	if keys[ComponentUpstreamSet] == "all" {
		for name := range index.upstreams {
			selected[name] = member{}
		}
	}
	for _, m := range index.sets[keys[ComponentUpstreamSet]] {
		name, _ := m.overrides["upstream"].(string)
		selected[name] = m
	}
	return selected
}

// matching returns the upstreams whose names match a pattern. An invalid or costly pattern matches
// none.
func (index *upstreamIndex) matching(text string) []string {
	names, known := index.matches[text]
	if known {
		return names
	}
	if filter, err := namefilter.New(text); err == nil {
		for _, name := range slices.Sorted(maps.Keys(index.upstreams)) { // the work limit must not depend on the order of a map
			if filter.Matches(name) {
				names = append(names, name)
			}
		}
		if filter.Err() != nil {
			names = nil
		}
	}
	index.matches[text] = names
	return names
}

func newLink(x *Federated, up *Bridge, m *member, isAdministrator func(string) bool) Bridge {
	l := link{Upstream: up.Name, Resource: x.Name}
	_ = json.Unmarshal([]byte(up.Value), &l.Definition) // it was checked when it was set
	redirected := false
	for key, v := range m.overrides {
		if key == "upstream" {
			continue
		}
		if name, isText := v.(string); key == "queue" || key == "exchange" {
			redirected = redirected || !isText || l.Definition[key] != name
		}
		l.Definition[key] = v
	}
	if redirected && m.set.User != up.User && !isAdministrator(m.set.User) && logsInByURI(up) {
		l.Refusal = fmt.Sprintf("the set '%s' of user '%s' names another queue or exchange than the upstream '%s', whose login belongs to user '%s': "+
			"define an upstream with your own login, or have an administrator define the set", m.set.Name, m.set.User, up.Name, up.User)
	}
	value, _ := json.Marshal(l) // maps are written in key order
	b := Bridge{
		Vhost: up.Vhost, VhostID: up.VhostID, Component: LinkOfExchange, Name: x.Name + " from " + up.Name, Value: string(value),
		User: owner([]Bridge{x.Author, m.set, *up}, isAdministrator),
	}
	if x.Queue {
		b.Component = LinkOfQueue
	}
	return b
}

// logsInByURI reports whether an upstream logs in with other rights than those of the link's owner.
func logsInByURI(up *Bridge) bool {
	u, err := readUpstream(up.Name, []byte(up.Value))
	return err != nil || slices.ContainsFunc(u.places, func(p place) bool { return !p.here() || p.user != nil })
}

// owner returns the user with whose permissions a federation link runs: the last one to change its
// policy, upstream or upstream set. Other users take precedence over administrators, so that an
// administrator's edit of one of these lends no rights to what another user wrote. Of changes with
// the same revision, the first in parts wins.
func owner(parts []Bridge, isAdministrator func(string) bool) string {
	parts = slices.DeleteFunc(parts, func(p Bridge) bool { return p.User == "" })
	others := slices.DeleteFunc(slices.Clone(parts), func(p Bridge) bool { return isAdministrator(p.User) })
	if len(others) > 0 {
		parts = others
	}
	if len(parts) == 0 {
		return ""
	}
	return slices.MaxFunc(parts, func(a, b Bridge) int { return cmp.Compare(a.Revision, b.Revision) }).User
}

// IsLink reports whether a bridge of that component is a federation link.
func IsLink(component string) bool { return component == LinkOfQueue || component == LinkOfExchange }
