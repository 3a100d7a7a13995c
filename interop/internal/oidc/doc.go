// Package oidc runs a real OpenID provider, npm's oidc-provider, for black-box tests, and signs
// tokens that no provider would issue.
//
// Guarantees: the provider listens on loopback only and ends with its test. Its issuer URL stays
// the same while its keys change, and while it is down.
//
// Not guaranteed: that a sign-in in progress survives a change of the keys.
//
// Concurrency: a Provider and a Key are safe from any goroutine, but only the test's goroutine may
// call the methods that take no context and can fail.
package oidc
