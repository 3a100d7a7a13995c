// Package samba tests logins against an Active Directory domain controller, Debian's Samba, with
// real nodes and clients. Its tests have the build tag interop, and need root.
//
// Guarantees: the domain is provisioned in a temporary directory, and serves only LDAP. It runs
// with the nodes in a network namespace that has only loopback, so no referral or DNS query can
// reach another host. Every process ends with the test.
//
// Not guaranteed: that Windows Server behaves like Samba. Forests with several domains, which
// cmd/internal/access/identity/ldap tests with a scripted server.
//
// Concurrency: the tests share one domain and one node, and run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package samba
