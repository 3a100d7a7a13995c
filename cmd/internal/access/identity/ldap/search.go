package ldap

import (
	"errors"
	"fmt"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// pageEntries is the size of the pages that a search asks for. A server may send smaller ones.
	pageEntries = 250
	// pagesMax bounds the requests of one search.
	pagesMax = 100
)

// The errors of search that callers tell apart.
var (
	errNoBase    = errors.New("no such entry")
	errElsewhere = errors.New("a referral to another server")
	errTooMany   = errors.New("too many entries")
)

// equals returns the filter for an attribute with a value.
func equals(attribute, value string) string {
	return "(" + attribute + "=" + goldap.EscapeFilter(value) + ")"
}

// search returns at most limit entries, as the bind account. References to other servers among the
// results are ignored. Errors: errNoBase, errElsewhere, errTooMany, or a failure of the server.
func (c *conn) search(base string, scope int, filter string, limit int, attributes ...string) ([]*goldap.Entry, error) {
	if err := c.bindAccount(); err != nil {
		return nil, err
	}
	request := goldap.SearchRequest{
		BaseDN: base, Scope: scope, DerefAliases: goldap.NeverDerefAliases, Filter: filter, Attributes: attributes,
		SizeLimit: limit, EnforceSizeLimit: true,
	}
	paged := scope != goldap.ScopeBaseObject
	entries, err := c.collect(request, paged)
	if paged && resultCode(err) == goldap.LDAPResultAdminLimitExceeded { // OpenLDAP can forbid pages, or limit their size
		entries, err = c.collect(request, false)
	}
	switch code := resultCode(err); {
	case err == nil:
		return entries, nil
	case code == goldap.LDAPResultNoSuchObject, code == goldap.LDAPResultInvalidDNSyntax:
		return nil, errNoBase
	case code == goldap.LDAPResultSizeLimitExceeded, code == goldap.LDAPResultAdminLimitExceeded,
		errors.Is(err, goldap.ErrSizeLimitExceeded):
		return nil, errTooMany
	case code == goldap.LDAPResultReferral:
		return nil, errElsewhere
	}
	return nil, fmt.Errorf("searching %s: %w", base, c.describe(err))
}

// collect returns the entries of all pages of a search (RFC 2696). A server that has no pages
// ignores the control, and sends everything at once.
func (c *conn) collect(request goldap.SearchRequest, paged bool) (entries []*goldap.Entry, err error) {
	page := goldap.NewControlPaging(uint32(min(request.SizeLimit+1, pageEntries)))
	if paged {
		request.Controls = []goldap.Control{page}
	}
	for range pagesMax {
		c.begin()
		result, err := c.ldap.Search(&request)
		if err != nil {
			return nil, err
		}
		entries = append(entries, result.Entries...)
		if len(entries) > request.SizeLimit {
			return nil, goldap.ErrSizeLimitExceeded
		}
		next, _ := goldap.FindControl(result.Controls, goldap.ControlTypePaging).(*goldap.ControlPaging)
		if next == nil || len(next.Cookie) == 0 {
			return entries, nil
		}
		page.SetCookie(next.Cookie)
	}
	return nil, fmt.Errorf("its answer has more than %d pages", pagesMax)
}
