package ldap

import (
	"errors"
	"slices"
	"strings"
	"unicode"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
)

// accountsMax limits the cache from login names to DNs, by which failed logins are counted per
// account.
const accountsMax = 16384

// lower returns a letter's lower case if that converts back to the same letter. It keeps letters
// such as İ and the Kelvin sign, which a directory may distinguish from i and k.
func lower(r rune) rune {
	if small := unicode.ToLower(r); unicode.ToUpper(small) == r {
		return small
	}
	return r
}

// foldName returns a name without the differences in case and spaces that directories ignore.
func foldName(name string) string { return strings.Map(lower, strings.Join(strings.Fields(name), " ")) }

// normalize returns a form of a DN that is equal for all its spellings.
func normalize(dn string) (string, bool) { return mapDN(dn, lower) }

// ownerDN returns a DN in the canonical form that is used in a user's principal, or "" if dn is
// invalid. Named sessions are stored under principals, so this form must never change.
func ownerDN(dn string) string {
	owner, _ := mapDN(dn, unicode.ToLower)
	return owner
}

// mapDN returns the standard text of a DN, with each character of its values mapped.
func mapDN(dn string, mapping func(rune) rune) (string, bool) {
	parsed, err := goldap.ParseDN(dn)
	if err != nil || len(parsed.RDNs) == 0 {
		return "", false
	}
	for _, rdn := range parsed.RDNs {
		for _, a := range rdn.Attributes {
			if !attributeName.MatchString(a.Type) && strings.Trim(a.Type, "0123456789.") != "" {
				return "", false
			}
			a.Value = strings.Map(mapping, a.Value)
		}
	}
	return parsed.String(), true
}

// checkOwner refuses an LDAP entry whose DN yields no principal, or the same principal as another
// entry.
func checkOwner(c *conn, dn string) error {
	own, ok := normalize(dn)
	if !ok {
		return refuse("the entry's name %.200q is not a DN that can identify a user: rename the entry", dn)
	}
	if own == ownerDN(dn) {
		return nil
	}
	found, err := c.search(ownerDN(dn), goldap.ScopeBaseObject, anyEntry, 1, noAttributes)
	if err != nil && !errors.Is(err, errNoBase) && !errors.Is(err, errElsewhere) {
		return err
	}
	for _, twin := range found {
		if other, _ := normalize(twin.DN); other != own {
			return refuse("%s and %s are equal in lower case, and would share their sessions: rename one of them", dn, twin.DN)
		}
	}
	return nil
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

// parentOfPlaceholder finds the component of a DN pattern that stands for the login name. It
// returns the parent DN of that component, and the component's attribute.
func parentOfPlaceholder(pattern string) (dn, attribute string) {
	parsed, err := goldap.ParseDN(pattern)
	if err != nil {
		return "", ""
	}
	for i, rdn := range parsed.RDNs {
		at := slices.IndexFunc(rdn.Attributes, func(a *goldap.AttributeTypeAndValue) bool { return strings.Contains(a.Value, Placeholder) })
		if at >= 0 {
			return (&goldap.DN{RDNs: parsed.RDNs[i+1:]}).String(), rdn.Attributes[at].Type
		}
	}
	return "", ""
}

// Account returns the key under which the failed logins of a name are counted. All spellings that
// have led to one entry have the same key. It makes no request.
func (d *Directory) Account(name string) string {
	name = foldName(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if dn, known := d.accounts[name]; known {
		return identity.Owner(Parameter, dn)
	}
	return name
}

// noteAccount remembers the DN that was found for a login name. dn is "" if none was found.
func (d *Directory) noteAccount(name, dn string) {
	dn, ok := normalize(dn)
	if !ok {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.accounts) >= accountsMax { // a forgotten name gets one guess that is not charged to its account
		clear(d.accounts)
	}
	d.accounts[foldName(name)] = dn
}
