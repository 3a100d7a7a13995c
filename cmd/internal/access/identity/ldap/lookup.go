package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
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
	dn     string   // as the directory spells it
	groups []string // normalized DNs
	state  accountState
}

// authenticate finds a user, checks the password and reads the groups. It returns the entry that it
// has found even if the password is wrong.
func (l *Lookup) authenticate(c *conn, name, password string, t *identity.Trace) (e entry, err error) {
	if e, err = l.find(c, name); err != nil {
		return entry{}, err
	}
	t.Pass("entry", "%s at %s", e.dn, c.url)
	if err = c.bindUser(e.dn, password); err != nil {
		return e, err
	}
	t.Pass("password", "the directory accepts it")
	e.groups, err = l.groupsOf(c, e, t)
	return e, err
}

// read finds a user whose account is still usable, and reads the groups.
func (l *Lookup) read(c *conn, name string, now time.Time) (e entry, err error) {
	if e, err = l.find(c, name); err != nil {
		return entry{}, err
	}
	if err = e.state.check(e.dn, now); err != nil {
		return entry{}, err
	}
	e.groups, err = l.groupsOf(c, e, nil)
	return e, err
}

// find returns the entry of a login name, without its groups.
func (l *Lookup) find(c *conn, name string) (e entry, err error) {
	switch {
	case !l.readsEntry():
		return l.bindName(name)
	case l.searches():
		e, err = l.findByAttribute(c, name)
	default:
		e, err = l.findByDN(c, name)
	}
	if err == nil && l.Authorization == ByGroups {
		err = checkOwner(c, e.dn)
	}
	return e, err
}

// bindName builds a user's entry from the login name alone, for configurations that check the
// password with a bind and never search the directory.
func (l *Lookup) bindName(name string) (entry, error) {
	switch {
	case l.patternIsDN():
		return entry{name: name, dn: l.fill(goldap.EscapeDN(name))}, nil
	case l.UserDNPattern != Placeholder && strings.ContainsAny(name, `=,@\`): // they could change the kind of the bind name, or its domain
		return entry{}, refuse("the name has one of the characters = , @ \\, which user_dn_pattern cannot escape: "+
			"log in without the domain, or set user_dn_pattern to %s", Placeholder)
	}
	return entry{name: name, dn: l.fill(name)}, nil
}

func (l *Lookup) findByAttribute(c *conn, name string) (entry, error) {
	e, found, err := l.findByValue(c, name)
	if !found && err == nil {
		e, found, err = l.findByLogonName(c, name)
	}
	if !found && err == nil {
		err = l.absent(c, refuse("%s finds no entry below %s that matches %s", c.account(), l.DNLookupBase, l.filterFor(name)))
	}
	return e, err
}

func (l *Lookup) filterFor(name string) string {
	filter := equals(l.DNLookupAttribute, l.fill(name))
	if l.UserFilter != "" {
		filter = "(&" + filter + l.UserFilter + ")"
	}
	return filter
}

// findByValue searches for the one entry whose dn_lookup_attribute has a name.
func (l *Lookup) findByValue(c *conn, name string) (e entry, found bool, err error) {
	entries, err := l.searchUsers(c, l.filterFor(name), 1)
	if len(entries) == 0 {
		return entry{}, false, err
	}
	e, err = spelled(entries[0].DN, name, l.UserDNPattern, lookupValues(entries[0]))
	e.state = stateOf(entries[0])
	return e, true, err
}

// searchUsers returns at most limit entries below dn_lookup_base.
func (l *Lookup) searchUsers(c *conn, filter string, limit int) ([]*goldap.Entry, error) {
	attributes := append([]string{l.DNLookupAttribute}, stateAttributes...)
	entries, err := c.search(l.DNLookupBase, goldap.ScopeWholeSubtree, filter, limit, attributes...)
	if errors.Is(err, errTooMany) {
		return nil, refuse("several entries below %s match %s", l.DNLookupBase, filter)
	}
	return entries, errBase(c, "dn_lookup_base", l.DNLookupBase, err)
}

// lookupValues returns the values of dn_lookup_attribute, for which a server may use another name.
func lookupValues(e *goldap.Entry) (values []string) {
	for _, a := range e.Attributes {
		if !slices.ContainsFunc(stateAttributes, func(name string) bool { return strings.EqualFold(name, a.Name) }) {
			values = append(values, a.Values...)
		}
	}
	return values
}

func (l *Lookup) findByDN(c *conn, name string) (entry, error) {
	dn := l.fill(goldap.EscapeDN(name))
	filter := cmp.Or(l.UserFilter, anyEntry)
	found, err := c.search(dn, goldap.ScopeBaseObject, filter, 1, stateAttributes...)
	switch {
	case errors.Is(err, errNoBase):
		return entry{}, l.absent(c, refuse("%s finds no entry %s", c.account(), dn))
	case errors.Is(err, errElsewhere):
		return entry{}, l.absent(c, errReferral(dn))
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
	e, err := spelled(found[0].DN, name, patterns[i], valuesOf(found[0].DN))
	e.state = stateOf(found[0])
	return e, err
}

// userBase returns the entry below which all users are, the key of the rules that names it, and the
// attribute that has the users' names. The DN is "" if users are not read.
func (l *Lookup) userBase() (dn, key, attribute string) {
	if l.searches() {
		return l.DNLookupBase, "dn_lookup_base", l.DNLookupAttribute
	}
	if l.readsEntry() {
		dn, attribute = parentOfPlaceholder(l.UserDNPattern)
	}
	return dn, "user_dn_pattern", attribute
}

// absent returns the error for a user whom a server does not have. The refusal is final only if the
// server has other users: a replica that is still empty must not revoke everybody's rights.
func (l *Lookup) absent(c *conn, refusal error) error {
	base, key, attribute := l.userBase()
	if base == "" {
		return refusal
	}
	others, err := c.search(base, goldap.ScopeWholeSubtree, "("+attribute+"=*)", 1, noAttributes)
	switch {
	case errors.Is(err, errNoBase), errors.Is(err, errElsewhere):
		return errBase(c, key, base, err)
	case err == nil && len(others) == 0:
		return &Refusal{Reason: fmt.Sprintf("%v, and no entry there has the attribute %s", refusal, attribute), fromEmpty: true}
	}
	return refusal
}

// spelled returns the entry with the directory's spelling of a name, taken from the value that fits
// the pattern. Directories ignore case, spaces and Unicode forms, so one user could otherwise
// appear under any number of names. Only a difference in case is accepted.
func spelled(dn, name, pattern string, values []string) (entry, error) {
	for _, spelling := range namesIn(values, pattern) {
		if strings.EqualFold(spelling, name) {
			return entry{name: spelling, dn: dn}, nil
		}
	}
	if len(values) == 0 {
		return entry{}, refuse("the bind account may not read dn_lookup_attribute of %s", dn)
	}
	return entry{}, refuse("the name matches %s, but is spelled differently there", dn)
}

// namesIn returns the name in each of the values that fit a pattern.
func namesIn(values []string, pattern string) (names []string) {
	before, after, _ := strings.Cut(pattern, Placeholder)
	form := regexp.MustCompile("(?is)^" + regexp.QuoteMeta(before) + "(.+)" + regexp.QuoteMeta(after) + "$")
	for _, value := range values {
		if m := form.FindStringSubmatch(value); m != nil {
			names = append(names, m[1])
		}
	}
	return names
}

// groupsOf returns the groups of a user, with one request for each depth. It searches for the
// groups that list a member and reads none of their attributes, so the size of a group does not
// matter.
func (l *Lookup) groupsOf(c *conn, e entry, t *identity.Trace) (groups []string, err error) {
	if l.GroupLookupBase == "" {
		return nil, nil
	}
	member := e.dn
	byName := strings.EqualFold(l.GroupMemberAttribute, "memberUid")
	if byName {
		member = e.name
	}
	terms := []string{equals(l.GroupMemberAttribute, member)}
	if sid := e.state.primaryGroup; sid != "" && strings.EqualFold(l.GroupMemberAttribute, "member") {
		terms = append(terms, equals("objectSid", sid))
	}
	for depth := 1; depth <= depthMax && len(terms) > 0; depth++ {
		var next []string
		for some := range slices.Chunk(terms, filterTerms) {
			found, err := l.groupsMatching(c, some)
			if err != nil {
				return nil, err
			}
			for _, g := range found {
				if dn, ok := normalize(g.DN); ok && !slices.Contains(groups, dn) {
					groups = append(groups, dn)
					next = append(next, g.DN)
				}
			}
			if len(groups) > groupsMax {
				return nil, errGroups
			}
		}
		if len(next) > 0 {
			t.Pass("groups", "at depth %d of at most %d: %s", depth, depthMax, strings.Join(next, "; "))
		}
		if byName { // such groups list names, and cannot be nested
			break
		}
		terms = nil
		for _, group := range next {
			terms = append(terms, equals(l.GroupMemberAttribute, group))
		}
	}
	if len(groups) == 0 {
		t.Pass("groups", "%s finds none below %s with the user as %s", c.account(), l.GroupLookupBase, l.GroupMemberAttribute)
	}
	return groups, nil
}

var errGroups = refuse("the user is in more groups than the server's size limit or the limit of %d allows: narrow group_lookup_base", groupsMax)

// groupsMatching returns the groups that match any of the filters.
func (l *Lookup) groupsMatching(c *conn, filters []string) ([]*goldap.Entry, error) {
	found, err := c.search(l.GroupLookupBase, goldap.ScopeWholeSubtree, "(|"+strings.Join(filters, "")+")", groupsMax, noAttributes)
	if errors.Is(err, errTooMany) {
		return nil, errGroups
	}
	return found, errBase(c, "group_lookup_base", l.GroupLookupBase, err)
}

// errBase explains the error of a search from a base that the rules name. A base that the server
// does not hold is a failure of the server, not a refusal of the user.
func errBase(c *conn, key, dn string, err error) error {
	switch {
	case errors.Is(err, errNoBase):
		return fmt.Errorf("%s finds no entry %s: check %s, and the account's access", c.account(), dn, key)
	case errors.Is(err, errElsewhere):
		return fmt.Errorf("%v: check %s, or name that server in --ldap-servers", errReferral(dn), key)
	}
	return err
}

// probe checks the bind account, and that it can see the entries that searches start from.
func (l *Lookup) probe(c *conn) error {
	_, err := c.search("", goldap.ScopeBaseObject, anyEntry, 1, noAttributes)
	if err != nil && !errors.Is(err, errNoBase) && !errors.Is(err, errElsewhere) {
		return err
	}
	users, key, _ := l.userBase()
	for _, base := range [][2]string{{key, users}, {"group_lookup_base", l.GroupLookupBase}} {
		if base[1] == "" {
			continue
		}
		if _, err := c.search(base[1], goldap.ScopeBaseObject, anyEntry, 1, noAttributes); err != nil {
			return errBase(c, base[0], base[1], err)
		}
	}
	return nil
}

// account returns the name of the LDAP account that the node searches with, for error messages.
func (c *conn) account() string {
	if c.dialer.bindDN == "" {
		return "an anonymous search (--ldap-bind-dn is not set)"
	}
	return "the bind account"
}
