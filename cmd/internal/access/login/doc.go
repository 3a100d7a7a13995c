// Package login authenticates AMQP clients, callers of the admin API and bridges. Every mechanism
// goes through Service.Authenticate, which turns credentials into an identity. Package identity
// chooses the backend for a password or token.
//
// Guarantees: a login is refused only by the newest users that this node has applied. No AMQP
// client is admitted while the node may have missed a change of users. Refusals are counted and
// audited. An external user never gets the principal of a local user or of the node.
//
// Not guaranteed: that the admin API knows the newest users while the node has no quorum. It then
// accepts the users that it knew last, because operators need it most at that time.
//
// Concurrency: everything may be called from any goroutine.
package login
