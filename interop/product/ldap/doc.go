// Package ldap tests logins against a real directory, Debian's OpenLDAP, with real nodes and
// clients.
//
// Guarantees: every server listens on loopback and ends with its test. A password in a node's log
// or data fails the test.
//
// Not guaranteed: anything about Active Directory; see ../samba. Times:
// cmd/internal/access/identity/ldap checks them with a simulated clock.
//
// Concurrency: the tests run in parallel, each with its own directory and nodes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package ldap
