// Package frontend has the code that the protocols' receivers and senders share, and that needs no
// socket: checking a login, merging events with notices, and rendering a delivery. The checks of a
// publish are in session.Intake, because the HTTP API needs them too.
//
// Guarantees: a login that cannot be parsed is delayed, reported and logged like a wrong password,
// and the client learns the reason for neither. Events and notices keep the order in which the
// Outbox received them.
//
// Not guaranteed: any wire format. Each protocol words and encodes its own refusals.
//
// Concurrency: the package has no state. Logins belong to a connection's reading goroutine, and the
// rest to its writing goroutine.
package frontend
