// Package identity authenticates external users: those with an OAuth 2 token, and those of a
// directory. It decides which backend checks a login, and turns scopes into permissions.
// DESIGN.md has the reasons.
//
// Guarantees: while OAuth 2 is configured, a token goes to no other backend. A local user with a
// password depends on no backend. An external user gets no permission, tag or session of a local
// user with the same name. Different subjects have different owners, and a token without a subject
// is refused. The key decides a token's algorithm, and no URL in a token is fetched.
// A token with a known key is checked without a request to its provider, also after a restart or a
// promotion. Unknown key ids cause at most one fetch in 10 seconds. No token, password or symmetric
// key appears in an error, a Trace or the log. The work and memory for one token are bounded.
//
// Not guaranteed: that a withdrawn key is noticed before the next fetch, or that a token revoked at
// its provider stops working before it expires.
//
// Concurrency: everything may be called from any goroutine, except that a Trace belongs to one.
package identity
