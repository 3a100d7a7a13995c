// Package identity tests the logins of external users against the built binary: OAuth 2 tokens from
// a real provider, their scopes, refresh and expiry, and their sessions across a failover. With the
// tag interop it also asks RabbitMQ 4.2.5 and runs the Java client; -long checks the time bounds
// and refreshes for five minutes.
//
// Guarantees: every server listens on loopback and ends with its test.
//
// Not guaranteed: that Entra ID or Active Directory behave like the servers here.
//
// Concurrency: the tests run in parallel, each with its own nodes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package identity
