// Package fidelity tests that a moved message stays the same, that the claims of `migrate check` are true,
// and that RabbitMQ takes back the definitions and the delayed messages.
//
// Guarantees: each test that involves RabbitMQ runs against 4.2.5 and Debian's RabbitMQ 3. That of
// clusters runs only against 4.2.5.
//
// Not guaranteed: the claims about other versions, and about plugins that RabbitMQ does not ship.
//
// Concurrency: the tests run one at a time.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package fidelity
