// Package ldap checks passwords at an LDAP directory, and maps the users' groups to scopes. The
// servers and the bind account are settings of a node. The rules are the replicated global
// parameter "ldap". DESIGN.md gives the reasons.
//
// Guarantees: a password leaves the host only inside verified TLS, and is in no log or error. An
// empty password never binds. A name is escaped wherever it is used, and the user gets the
// directory's spelling of it. All names of an account have one owner, which is never empty. A
// user's groups are complete to depth 8, or the login is refused. An empty replica revokes nothing.
// Referrals are never followed. The time and the size of every answer are bounded. While a server
// answers, a connected user's rights are at most refresh_seconds old. While none does, connections
// keep their rights, and at most one request at a time waits for each failed server.
//
// Not guaranteed: that a changed password stops working before cache_seconds have passed, or that
// it closes connections. That an unknown name and a wrong password are refused equally fast. That
// the cache survives a restart or reaches another node.
//
// Concurrency: a Directory is safe from any goroutine.
package ldap
