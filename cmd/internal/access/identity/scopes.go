package identity

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	scopesMax     = 2048 // per login, as in RabbitMQ
	scopeBytesMax = 2048
	nameBytesMax  = 255 // limits the name of a user, an owner or a vhost
)

// ScopeOptions say how scopes are read.
type ScopeOptions struct {
	// Variables are the values of {NAME}. They match literally. {vhost} is always the vhost at
	// hand.
	Variables map[string]string
	// Regexp selects RE2 expressions in place of * and percent-encoding.
	Regexp bool
}

// Scopes are the permissions and tags of an external user. They are immutable, and all logins with
// equal scopes share one value.
type Scopes struct {
	permissions []permission
	tags, used  []string
	ignored     []api.IgnoredScope
	byVhost     shared[string, rights]
}

// parsedScopes has the Scopes that are in use. A Scopes depends on nothing but its digest, so one
// table serves the whole process, as that of package unique does.
var parsedScopes shared[digest, Scopes]

var _ auth.Grants = (*Scopes)(nil)

// permission is a scope of the form OPERATION:VHOST/NAME or OPERATION:VHOST/NAME/KEY.
type permission struct {
	op          auth.Operation
	vhost, name pattern
	key         *pattern // nil allows no routing key of a topic exchange
	text        string
}

var operations = map[string]auth.Operation{"configure": auth.Configure, "write": auth.Write, "read": auth.Read}

// ParseScopes reads scopes that have no prefix. An invalid scope grants nothing, and Ignored lists
// it.
func ParseScopes(list []string, o ScopeOptions) *Scopes {
	list = slices.Compact(slices.Sorted(slices.Values(list)))
	return parsedScopes.obtain(o.digestOf(list), func() *Scopes { return parseScopes(list, o) })
}

// digestOf returns a digest of everything that the meaning of scopes depends on. Variables that
// they do not use, such as a token's id, are left out.
func (o ScopeOptions) digestOf(list []string) digest {
	parts := []string{strconv.FormatBool(o.Regexp), strconv.Itoa(len(list))}
	parts = append(parts, list...)
	seen := map[string]bool{}
	for _, text := range list {
		if !strings.Contains(text, "{") {
			continue
		}
		// Split the scope at its slashes before searching for variables, as the parser does.
		for part := range strings.SplitSeq(text, "/") {
			for _, match := range variable.FindAllStringSubmatch(part, -1) {
				name := match[1]
				if value, set := o.Variables[name]; set && !seen[name] {
					seen[name] = true
					parts = append(parts, name, value)
				}
			}
		}
	}
	return digestOf(parts...)
}

func parseScopes(list []string, o ScopeOptions) *Scopes {
	s, p := &Scopes{}, &parser{ScopeOptions: o}
	for _, text := range list {
		if err := s.add(p, text); err != nil {
			s.ignored = append(s.ignored, api.IgnoredScope{Scope: text, Reason: err.Error()})
		} else {
			s.used = append(s.used, text)
		}
	}
	return s
}

// CheckScope returns an error if ParseScopes would ignore a scope whose variables all have values.
func CheckScope(text string, regexp bool) error {
	return new(Scopes).add(&parser{ScopeOptions: ScopeOptions{Regexp: regexp}, anyVariable: true}, text)
}

func (s *Scopes) add(p *parser, text string) error {
	switch {
	case len(text) > scopeBytesMax:
		return fmt.Errorf("it is longer than %d bytes", scopeBytesMax)
	case len(s.used) >= scopesMax:
		return fmt.Errorf("there are more than %d scopes", scopesMax)
	}
	kind, rest, _ := strings.Cut(text, ":")
	if kind == "tag" && rest != "" {
		s.tags = append(s.tags, rest)
		return nil
	}
	op, ok := operations[kind]
	if !ok {
		return errors.New("it is neither configure:, write:, read: nor tag:TAG")
	}
	parts := strings.Split(rest, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return errors.New("expected VHOST/NAME or VHOST/NAME/KEY; write a slash within them as %2F")
	}
	patterns := make([]pattern, len(parts))
	for i, part := range parts {
		var err error
		if patterns[i], err = p.pattern(part); err != nil {
			return err
		}
	}
	x := permission{op: op, vhost: patterns[0], name: patterns[1], text: text}
	if len(parts) == 3 {
		x.key = &patterns[2]
	}
	s.permissions = append(s.permissions, x)
	return nil
}

// Tags returns the tags, sorted. The caller must not change the results of Tags, Used and Ignored.
func (s *Scopes) Tags() []string { return s.tags }

// Used returns the scopes that grant something, sorted.
func (s *Scopes) Used() []string { return s.used }

// Ignored returns the scopes that grant nothing, each with the reason.
func (s *Scopes) Ignored() []api.IgnoredScope { return s.ignored }

// In implements auth.Grants.
func (s *Scopes) In(vhost string) auth.Rights {
	if r := s.byVhost.obtain(vhost, func() *rights { return s.bind(vhost) }); r != nil {
		return r
	}
	return nil
}

// bind returns the permissions that apply to a vhost, or nil if there are none.
func (s *Scopes) bind(vhost string) *rights {
	var r rights
	for i := range s.permissions {
		if p := &s.permissions[i]; p.vhost.in(vhost).matches(vhost) {
			x := right{op: p.op, name: p.name.in(vhost), scope: p.text}
			if p.key != nil {
				x.key = p.key.in(vhost)
			}
			r = append(r, x)
		}
	}
	if r == nil {
		return nil
	}
	return &r
}

// rights are the permissions that apply to one vhost.
type rights []right

type right struct {
	op        auth.Operation
	name, key matcher // the zero matcher matches nothing
	scope     string
}

func (r rights) some(op auth.Operation, allows func(*right) bool) bool {
	for i := range r {
		if r[i].op == op && allows(&r[i]) {
			return true
		}
	}
	return false
}

func (r rights) Allows(op auth.Operation, name string) bool {
	return r.some(op, func(x *right) bool { return x.name.matches(name) })
}

func (r rights) AllowsSome(op auth.Operation) bool {
	return r.some(op, func(*right) bool { return true })
}

func (r rights) AllowsKey(op auth.Operation, exchange, key string) bool {
	return r.some(op, func(x *right) bool { return x.key.matches(key) && x.name.matches(exchange) })
}

func (r rights) AllowsEveryKey(op auth.Operation, exchange string) bool {
	return r.some(op, func(x *right) bool { return x.key.matchesAll() && x.name.matches(exchange) })
}

// String returns the pattern with the values of its variables.
func (m matcher) String() string {
	if m.re != nil {
		return m.re.String()
	}
	escape := strings.NewReplacer("%", "%25", "*", "%2A")
	parts := make([]string, len(m.parts))
	for i, p := range m.parts {
		parts[i] = escape.Replace(p)
	}
	return strings.Join(parts, "*")
}

// rightsIn lists the permissions in a vhost, for the report that explains a login.
func (s *Scopes) rightsIn(vhost string) (list []api.Right) {
	r := s.bind(vhost)
	if r == nil {
		return nil
	}
	for _, x := range *r {
		row := api.Right{Vhost: vhost, Permission: x.op.String(), Name: x.name.String(), Scope: x.scope}
		if x.key.re != nil || x.key.parts != nil {
			row.RoutingKey = new(x.key.String())
		}
		list = append(list, row)
	}
	return list
}
