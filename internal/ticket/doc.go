// Package ticket lets a sidecar resume an exact session without a new login, as a direct connection needs none.
//
// Guarantees: a ticket is valid only while its own session exists. The cluster stores only a digest of the secret,
// so neither its log nor a backup gives a ticket.
//
// Not guaranteed: that the user still exists or has any permission. The caller checks that.
//
// Concurrency: values and pure functions.
package ticket
