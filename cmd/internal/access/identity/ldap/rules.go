package ldap

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// Parameter is the name of the global parameter that holds the Rules.
const Parameter = "ldap"

// Placeholder stands for the login name in user_dn_pattern.
const Placeholder = "${username}"

// The values of Rules.Authorization.
const (
	ByGroups = "groups"
	ByLocal  = "local"
)

// Rules are the value of the global parameter. The keys that RabbitMQ has keep their meaning.
type Rules struct {
	Lookup
	// Groups maps the DN of a group to the scopes of its members.
	Groups map[string][]string `json:"groups,omitempty"`
	// Scopes are granted to every LDAP user, whatever the user's groups.
	Scopes []string `json:"scopes,omitempty"`

	CacheSeconds   *int `json:"cache_seconds,omitempty"`
	RefreshSeconds *int `json:"refresh_seconds,omitempty"`
	OfflineSeconds *int `json:"offline_seconds,omitempty"`

	byGroup map[string][]string // Groups by normalized DN
}

// Lookup is the part of the rules that decides which requests a login makes.
type Lookup struct {
	// UserDNPattern gives the user's DN or, with DNLookupAttribute, the value to search for.
	UserDNPattern        string `json:"user_dn_pattern,omitempty"`
	DNLookupBase         string `json:"dn_lookup_base,omitempty"`
	DNLookupAttribute    string `json:"dn_lookup_attribute,omitempty"`
	UserFilter           string `json:"user_filter,omitempty"`
	GroupLookupBase      string `json:"group_lookup_base,omitempty"`
	GroupMemberAttribute string `json:"group_member_attribute,omitempty"`
	Authorization        string `json:"authorization,omitempty"`
}

const ruleKeys = "user_dn_pattern, dn_lookup_base, dn_lookup_attribute, user_filter, group_lookup_base, group_member_attribute, " +
	"authorization, groups, scopes, cache_seconds, refresh_seconds and offline_seconds"

// ParseRules returns valid rules with their defaults, or an error that lists every fault.
func ParseRules(text []byte) (*Rules, error) {
	r := &Rules{}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(r); err != nil {
		if key, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
			return nil, fmt.Errorf("unknown key %.100s: the keys are %s; servers and the bind account are the node's --ldap settings",
				key, ruleKeys)
		}
		return nil, errors.New(strings.TrimPrefix(jsontext.Explain(err).Error(), "Lookup."))
	}
	var f faults
	r.checkUsers(&f)
	r.checkGroups(&f)
	r.checkTimes(&f)
	if len(f) > 0 {
		return nil, errors.New(strings.Join(f, "; "))
	}
	return r, nil
}

type faults []string

func (f *faults) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

func (f *faults) checkDN(key, dn string) {
	if _, ok := normalize(dn); !ok {
		f.add("%s: %.200q is not a DN, such as ou=people,dc=example,dc=org", key, dn)
	}
}

var attributeName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]*$`)

func (f *faults) checkAttribute(key, name string) {
	if !attributeName.MatchString(name) {
		f.add("%s: %.100q is not the name of an attribute", key, name)
	}
}

func (r *Rules) checkUsers(f *faults) {
	r.Authorization = cmp.Or(r.Authorization, ByGroups)
	if r.Authorization != ByGroups && r.Authorization != ByLocal {
		f.add("authorization: expected %q or %q", ByGroups, ByLocal)
	}
	if _, err := goldap.CompileFilter(r.UserFilter); r.UserFilter != "" && err != nil {
		f.add("user_filter: %.200q is not an LDAP filter, such as (objectClass=person)", r.UserFilter)
	}
	if r.searches() {
		r.UserDNPattern = cmp.Or(r.UserDNPattern, Placeholder)
		f.checkDN("dn_lookup_base", r.DNLookupBase)
		f.checkAttribute("dn_lookup_attribute", r.DNLookupAttribute)
	}
	switch {
	case r.UserDNPattern == "":
		f.add("set user_dn_pattern, or dn_lookup_base and dn_lookup_attribute")
	case strings.Count(r.UserDNPattern, Placeholder) != 1 || strings.Count(r.UserDNPattern, "${") != 1:
		f.add("user_dn_pattern: must contain %s once, and no other variable", Placeholder)
	case !r.searches() && r.readsEntry() && !r.patternIsDN():
		f.add("user_dn_pattern: %.200q is not a DN, such as uid=%s,ou=people,dc=example,dc=org: "+
			"set dn_lookup_base and dn_lookup_attribute to search for the user", r.UserDNPattern, Placeholder)
	}
}

func (r *Rules) checkGroups(f *faults) {
	if r.Authorization == ByLocal {
		if len(r.Groups)+len(r.Scopes) > 0 || r.GroupLookupBase+r.GroupMemberAttribute != "" {
			f.add("with authorization %q, permissions are those of local users: remove groups, scopes and the group_ keys", ByLocal)
		}
		return
	}
	if len(r.Groups)+len(r.Scopes) == 0 {
		f.add("no user would have any permission: set groups or scopes, or set authorization to %q", ByLocal)
	}
	f.checkScopes("scopes", r.Scopes)
	if len(r.Groups) == 0 {
		r.GroupLookupBase = "" // nothing depends on groups, so none are read
		return
	}
	r.GroupLookupBase = cmp.Or(r.GroupLookupBase, r.DNLookupBase)
	r.GroupMemberAttribute = cmp.Or(r.GroupMemberAttribute, "member")
	f.checkDN("group_lookup_base", r.GroupLookupBase)
	f.checkAttribute("group_member_attribute", r.GroupMemberAttribute)
	base, _ := normalize(r.GroupLookupBase)
	r.byGroup = map[string][]string{}
	for _, dn := range slices.Sorted(maps.Keys(r.Groups)) {
		group, ok := normalize(dn)
		f.checkDN("groups", dn)
		if ok && base != "" && !strings.HasSuffix(","+group, ","+base) {
			f.add("groups: %.200q is not below group_lookup_base, so it would never be found", dn)
		}
		f.checkScopes(fmt.Sprintf("groups: %.200q", dn), r.Groups[dn])
		r.byGroup[group] = append(r.byGroup[group], r.Groups[dn]...)
	}
}

var scopeVariable = regexp.MustCompile(`\{[^{}]*\}`)

func (f *faults) checkScopes(key string, scopes []string) {
	for _, scope := range scopes {
		if err := identity.CheckScope(scope, false); err != nil {
			f.add("%s: scope %.200q: %v", key, scope, err)
		}
		for _, variable := range scopeVariable.FindAllString(scope, -1) {
			if variable != "{username}" && variable != "{vhost}" {
				f.add("%s: scope %.200q: the only variables are {username} and {vhost}", key, scope)
			}
		}
	}
}

func (r *Rules) checkTimes(f *faults) {
	const hour, week = 3600, 7 * 24 * 3600
	for _, x := range []struct {
		key                 string
		value               **int
		standard, low, high int
	}{
		{"cache_seconds", &r.CacheSeconds, 60, 0, hour},
		{"refresh_seconds", &r.RefreshSeconds, 300, 1, week},
		{"offline_seconds", &r.OfflineSeconds, 0, 0, week},
	} {
		if *x.value == nil {
			*x.value = &x.standard
		}
		if n := **x.value; n < x.low || n > x.high {
			f.add("%s: %d is out of range: expected %d to %d", x.key, n, x.low, x.high)
		}
	}
}

func seconds(n *int) time.Duration { return time.Duration(*n) * time.Second }

// cacheTime is how long an accepted password is trusted without asking the LDAP server again. It is
// at most the age at which a connected user's groups are read again.
func (r *Rules) cacheTime() time.Duration { return min(seconds(r.CacheSeconds), r.rereadAge()) }

// rereadAge is the age at which groups are read again. The rest of refresh_seconds is the time for
// reading them.
func (r *Rules) rereadAge() time.Duration { return seconds(r.RefreshSeconds) * 3 / 4 }

// scopesOf returns the scopes of a member of the groups, which are normalized DNs.
func (r *Rules) scopesOf(groups []string) []string {
	scopes := slices.Clone(r.Scopes)
	for _, group := range groups {
		scopes = append(scopes, r.byGroup[group]...)
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

func (l *Lookup) searches() bool { return l.DNLookupBase+l.DNLookupAttribute != "" }

// readsEntry reports whether a login must read the user's LDAP entry, besides checking the password
// with a bind.
func (l *Lookup) readsEntry() bool {
	return l.searches() || l.UserFilter != "" || l.Authorization != ByLocal
}

func (l *Lookup) patternIsDN() bool {
	_, ok := normalize(l.fill("x"))
	return ok
}

func (l *Lookup) fill(name string) string {
	return strings.Replace(l.UserDNPattern, Placeholder, name, 1)
}
