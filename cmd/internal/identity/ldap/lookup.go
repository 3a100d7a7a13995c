package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/identity"
)

const (
	// depthMax bounds the nesting of groups. The groups that list the user have depth 1.
	depthMax = 8
	// groupsMax bounds the groups of one user, at all depths together.
	groupsMax = 1000
	// filterTerms is the number of groups whose parents one request looks for.
	filterTerms = 100

	noAttributes = "1.1" // RFC 4511, 4.5.1.8
	anyEntry     = "(objectClass=*)"
)

// entry is what the directory has about a user.
type entry struct {
	name   string   // as the directory spells it
	dn     string   // likewise
	groups []string // normalized DNs
}

// authenticate finds a user, checks the password and reads the groups.
func (l *Lookup) authenticate(c *conn, name, password string, t *identity.Trace) (e entry, err error) {
	if e, err = l.find(c, name); err != nil {
		return entry{}, err
	}
	t.Pass("entry", "%s at %s", e.dn, c.url)
	if err = c.bindUser(e.dn, password); err != nil {
		return entry{}, err
	}
	t.Pass("password", "the directory accepts it")
	e.groups, err = l.groupsOf(c, e, t)
	return e, err
}

// read finds a user and reads the groups.
func (l *Lookup) read(c *conn, name string) (e entry, err error) {
	if e, err = l.find(c, name); err == nil {
		e.groups, err = l.groupsOf(c, e, nil)
	}
	return e, err
}

func (l *Lookup) find(c *conn, name string) (entry, error) {
	switch {
	case l.searches():
		return l.findByAttribute(c, name)
	case l.readsEntry():
		return l.findByDN(c, name)
	case l.patternIsDN():
		return entry{name: name, dn: l.fill(goldap.EscapeDN(name))}, nil
	case strings.ContainsAny(name, `=,@\`): // they could change the kind of the bind name, or its domain
		return entry{}, refuse("the name has one of the characters = , @ \\, which user_dn_pattern cannot escape")
	}
	return entry{name: name, dn: l.fill(name)}, nil
}

func (l *Lookup) findByAttribute(c *conn, name string) (entry, error) {
	filter := fmt.Sprintf("(%s=%s)", l.DNLookupAttribute, goldap.EscapeFilter(l.fill(name)))
	if l.UserFilter != "" {
		filter = "(&" + filter + l.UserFilter + ")"
	}
	found, err := c.search(l.DNLookupBase, goldap.ScopeWholeSubtree, filter, 1, l.DNLookupAttribute)
	switch {
	case errors.Is(err, errNoBase):
		return entry{}, errBase(c, "dn_lookup_base", l.DNLookupBase)
	case errors.Is(err, errTooMany):
		return entry{}, refuse("several entries below %s match %s", l.DNLookupBase, filter)
	case err != nil:
		return entry{}, err
	case len(found) == 0:
		return entry{}, refuse("%s finds no entry below %s that matches %s", c.account(), l.DNLookupBase, filter)
	}
	var values []string
	for _, a := range found[0].Attributes { // the server may use another name for the attribute
		values = append(values, a.Values...)
	}
	return spelled(found[0].DN, name, l.UserDNPattern, values)
}

func (l *Lookup) findByDN(c *conn, name string) (entry, error) {
	dn, filter := l.fill(goldap.EscapeDN(name)), cmp.Or(l.UserFilter, anyEntry)
	found, err := c.search(dn, goldap.ScopeBaseObject, filter, 1, noAttributes)
	switch {
	case errors.Is(err, errNoBase):
		return entry{}, refuse("%s finds no entry %s", c.account(), dn)
	case err != nil:
		return entry{}, err
	case len(found) == 0:
		return entry{}, refuse("%s finds no entry %s that matches %s", c.account(), dn, filter)
	}
	patterns := valuesOf(l.UserDNPattern)
	i := slices.IndexFunc(patterns, func(v string) bool { return strings.Contains(v, Placeholder) })
	if i < 0 {
		return entry{}, refuse("user_dn_pattern has %s outside of a value", Placeholder)
	}
	return spelled(found[0].DN, name, patterns[i], valuesOf(found[0].DN))
}

// valuesOf returns the attribute values in a DN.
func valuesOf(dn string) (values []string) {
	parsed, err := goldap.ParseDN(dn)
	if err != nil {
		return nil
	}
	for _, rdn := range parsed.RDNs {
		for _, a := range rdn.Attributes {
			values = append(values, a.Value)
		}
	}
	return values
}

// spelled returns the entry with the directory's spelling of a name, taken from the value that fits
// the pattern. Directories ignore case, spaces and Unicode forms, so one user could otherwise
// appear under any number of names. Only a difference in case is accepted.
func spelled(dn, name, pattern string, values []string) (entry, error) {
	before, after, _ := strings.Cut(pattern, Placeholder)
	form := regexp.MustCompile("(?is)^" + regexp.QuoteMeta(before) + "(.*)" + regexp.QuoteMeta(after) + "$")
	for _, value := range values {
		if m := form.FindStringSubmatch(value); m != nil && strings.EqualFold(m[1], name) {
			return entry{name: m[1], dn: dn}, nil
		}
	}
	if len(values) == 0 {
		return entry{}, refuse("the bind account may not read dn_lookup_attribute of %s", dn)
	}
	return entry{}, refuse("the name matches %s, but is spelled differently there", dn)
}

// groupsOf returns the groups of a user, with one request for each depth. It searches for the
// groups that list a member and reads none of their attributes, so the size of a group does not
// matter.
func (l *Lookup) groupsOf(c *conn, e entry, t *identity.Trace) (groups []string, err error) {
	if l.GroupLookupBase == "" {
		return nil, nil
	}
	members, byName := []string{e.dn}, strings.EqualFold(l.GroupMemberAttribute, "memberUid")
	if byName {
		members[0] = e.name
	}
	for depth := 1; depth <= depthMax && len(members) > 0; depth++ {
		var next []string
		for some := range slices.Chunk(members, filterTerms) {
			found, err := l.groupsListing(c, some)
			if err != nil {
				return nil, err
			}
			for _, g := range found {
				if dn, ok := normalize(g.DN); ok && !slices.Contains(groups, dn) {
					groups, next = append(groups, dn), append(next, g.DN)
				}
			}
			if len(groups) > groupsMax {
				return nil, errGroups
			}
		}
		if len(next) > 0 {
			t.Pass("groups", "at depth %d of at most %d: %s", depth, depthMax, strings.Join(next, "; "))
		}
		if members = next; byName { // such groups list names, and cannot be nested
			break
		}
	}
	if len(groups) == 0 {
		t.Pass("groups", "%s finds none below %s with the user as %s", c.account(), l.GroupLookupBase, l.GroupMemberAttribute)
	}
	return groups, nil
}

var errGroups = refuse("the user is in more groups than the server's size limit or the limit of %d allows: narrow group_lookup_base", groupsMax)

// groupsListing returns the groups that have any of the members.
func (l *Lookup) groupsListing(c *conn, members []string) ([]*goldap.Entry, error) {
	var terms strings.Builder
	for _, member := range members {
		fmt.Fprintf(&terms, "(%s=%s)", l.GroupMemberAttribute, goldap.EscapeFilter(member))
	}
	found, err := c.search(l.GroupLookupBase, goldap.ScopeWholeSubtree, "(|"+terms.String()+")", groupsMax, noAttributes)
	switch {
	case errors.Is(err, errNoBase):
		return nil, errBase(c, "group_lookup_base", l.GroupLookupBase)
	case errors.Is(err, errTooMany):
		return nil, errGroups
	}
	return found, err
}

// errBase is a failure of the server, not a refusal: a replica that is still empty must not revoke
// everybody's rights.
func errBase(c *conn, key, dn string) error {
	return fmt.Errorf("%s finds no entry %s: check %s, and the account's access", c.account(), dn, key)
}

// probe checks the bind account, and that it can see the entries that searches start from.
func (l *Lookup) probe(c *conn) error {
	if _, err := c.search("", goldap.ScopeBaseObject, anyEntry, 1, noAttributes); isFailure(err) {
		return err
	}
	for _, base := range [][2]string{{"dn_lookup_base", l.DNLookupBase}, {"group_lookup_base", l.GroupLookupBase}} {
		if base[1] == "" {
			continue
		}
		if _, err := c.search(base[1], goldap.ScopeBaseObject, anyEntry, 1, noAttributes); errors.Is(err, errNoBase) {
			return errBase(c, base[0], base[1])
		} else if err != nil {
			return errors.New(err.Error()) // here a referral is a failure too
		}
	}
	return nil
}

// isFailure reports whether a search has failed without a result from the server.
func isFailure(err error) bool { return err != nil && !errors.Is(err, errNoBase) && !isRefusal(err) }

// account names the identity that searches, for messages.
func (c *conn) account() string {
	if c.dialer.bindDN == "" {
		return "an anonymous search (--ldap-bind-dn is not set)"
	}
	return "the bind account"
}
