package ldap

import (
	"encoding/binary"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// The attributes that have an account's logon names in Active Directory.
const (
	AccountName   = "sAMAccountName"
	PrincipalName = "userPrincipalName"
)

// namesakesMax bounds the domains of a forest that may have an account with the same name.
const namesakesMax = 32

// IsLogonAttribute reports whether an attribute is AccountName or PrincipalName.
func IsLogonAttribute(name string) bool {
	return strings.EqualFold(name, AccountName) || strings.EqualFold(name, PrincipalName)
}

// findByLogonName finds an Active Directory account by an alternative logon name, such as
// DOMAIN\USER. The user is then named after the account's dn_lookup_attribute, and is admitted only
// if a search for that name finds the same account. An alternative name thus never logs in as
// another user.
func (l *Lookup) findByLogonName(c *conn, name string) (e entry, found bool, err error) {
	// If permissions come from local users, accept only DOMAIN\USER as an alternative name. A plain
	// name or an address could be that of an unrelated local user.
	if !IsLogonAttribute(l.DNLookupAttribute) || (l.Authorization == ByLocal && !strings.Contains(name, `\`)) {
		return entry{}, false, nil
	}
	accounts, err := l.accountsNamed(c, name)
	if len(accounts) != 1 {
		return entry{}, false, err
	}
	dn, names := accounts[0].DN, namesIn(lookupValues(accounts[0]), l.UserDNPattern)
	if len(names) != 1 {
		return entry{}, true, refuse("%s has no %s of the form %s", dn, l.DNLookupAttribute, l.UserDNPattern)
	}
	e, found, err = l.findByValue(c, names[0])
	if err == nil && (!found || e.dn != dn) {
		return entry{}, true, refuse("%s does not match %s", dn, l.filterFor(names[0]))
	}
	return e, found, err
}

// accountsNamed returns the entries for a name of the form DOMAIN\USER, USER@DOMAIN or USER. As in
// Active Directory, a principal name that an entry has comes before the implicit one of another.
func (l *Lookup) accountsNamed(c *conn, name string) (accounts []*goldap.Entry, err error) {
	domain, user, qualified := strings.Cut(name, `\`)
	if !qualified {
		at := strings.LastIndexByte(name, '@')
		if at < 0 {
			return l.searchUsers(c, equals(AccountName, name), 1)
		}
		if accounts, err = l.searchUsers(c, equals(PrincipalName, name), 1); len(accounts) > 0 || err != nil {
			return accounts, err
		}
		user, domain = name[:at], name[at+1:]
	}
	if user == "" || domain == "" {
		return nil, nil
	}
	if accounts, err = l.searchUsers(c, equals(AccountName, user), namesakesMax); len(accounts) == 0 {
		return nil, err
	}
	dnsName, err := resolveDomain(c, domain)
	if err != nil {
		return nil, err
	}
	other := accounts[0].DN
	accounts = slices.DeleteFunc(accounts, func(e *goldap.Entry) bool { return !strings.EqualFold(domainOf(e.DN), dnsName) })
	if len(accounts) == 0 {
		return nil, refuse("%s is not in the domain '%s': check the domain in the name", other, domain)
	}
	return accounts, nil
}

// resolveDomain returns the DNS name of the domain with a NetBIOS name. It returns any other name
// as it is.
func resolveDomain(c *conn, name string) (string, error) {
	const configuration, netBIOSName, namingContext = "configurationNamingContext", "nETBIOSName", "nCName"
	found, err := c.search("", goldap.ScopeBaseObject, anyEntry, 1, configuration)
	if len(found) == 1 {
		partitions := "CN=Partitions," + found[0].GetEqualFoldAttributeValue(configuration)
		found, err = c.search(partitions, goldap.ScopeSingleLevel, equals(netBIOSName, name), 1, namingContext)
	}
	switch {
	case len(found) == 1:
		return domainOf(found[0].GetEqualFoldAttributeValue(namingContext)), nil
	case errors.Is(err, errNoBase), errors.Is(err, errElsewhere):
		return name, nil
	}
	return name, err
}

// domainOf returns the DNS name that the DC parts at the end of a DN spell.
func domainOf(dn string) string {
	parsed, err := goldap.ParseDN(dn)
	if err != nil {
		return ""
	}
	var labels []string
	for _, rdn := range parsed.RDNs {
		if len(rdn.Attributes) == 1 && strings.EqualFold(rdn.Attributes[0].Type, "dc") {
			labels = append(labels, rdn.Attributes[0].Value)
		} else {
			labels = nil
		}
	}
	return strings.Join(labels, ".")
}

// stateAttributes are the Active Directory attributes for an account's status and primary group.
// They are requested for every user; other LDAP servers ignore them.
var stateAttributes = []string{"userAccountControl", "accountExpires", "objectSid", "primaryGroupID"}

// accountState is the parsed status and primary group of an Active Directory account.
type accountState struct {
	disabled bool
	expires  time.Time // zero for never
	// primaryGroup is the binary SID of the one group that does not list the user as a member.
	primaryGroup string
}

func stateOf(e *goldap.Entry) (s accountState) {
	const (
		accountDisable   = 2           // a flag of userAccountControl
		ticksPerSecond   = 10_000_000  // accountExpires counts from the year 1601
		secondsUntilUnix = 11644473600 // from 1601 to 1970
		sidHeaderBytes   = 8
		ridBytes         = 4 // the last part of a SID, which is relative to the domain
	)
	number := func(attribute string) int64 {
		n, _ := strconv.ParseInt(e.GetEqualFoldAttributeValue(attribute), 10, 64) // 0 if it is missing
		return n
	}
	s.disabled = number("userAccountControl")&accountDisable != 0
	if ticks := number("accountExpires"); ticks > 0 {
		s.expires = time.Unix(ticks/ticksPerSecond-secondsUntilUnix, 0)
	}
	sid := e.GetEqualFoldRawAttributeValue("objectSid")
	group := number("primaryGroupID")
	if len(sid) >= sidHeaderBytes+ridBytes && group > 0 {
		s.primaryGroup = string(binary.LittleEndian.AppendUint32(slices.Clone(sid[:len(sid)-ridBytes]), uint32(group)))
	}
	return s
}

// check refuses an account that is disabled or has expired. A lockout does not count, because
// anybody can cause one by guessing passwords.
func (s accountState) check(dn string, now time.Time) error {
	switch {
	case s.disabled:
		return refuse("the account %s is disabled", dn)
	case !s.expires.IsZero() && !now.Before(s.expires):
		return refuse("the account %s has expired", dn)
	}
	return nil
}

// bindReasons explains the codes in Active Directory's message about a refused bind.
var bindReasons = map[string]string{
	"525": "there is no such account",
	"52e": "the name or the password is wrong",
	"530": "the account may not log on at this time, so change its logon hours",
	"531": "the account may log on only at certain computers, so add the domain controllers to them",
	"532": "the password has expired, so change it",
	"533": "the account is disabled, so enable it",
	"568": "the account is in too many groups, so remove it from some",
	"701": "the account has expired, so extend it",
	"773": "the password must be changed first",
	"775": "the account is locked out, so unlock it or wait",
}

var bindCode = regexp.MustCompile(`AcceptSecurityContext error, data ([0-9a-f]{3}),`)

// bindReason returns Active Directory's reason for a refused bind in parentheses, or "". No text of
// the server is repeated.
func bindReason(err error) string {
	if m := bindCode.FindStringSubmatch(err.Error()); m != nil && bindReasons[m[1]] != "" {
		return " (data " + m[1] + ": " + bindReasons[m[1]] + ")"
	}
	return ""
}
