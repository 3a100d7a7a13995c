// Package amqplib runs ordinary programs with the Node clients amqplib and amqp-connection-manager
// against the built broker, and the tests that the npm package amqplib ships.
//
// Guarantees: both are pinned releases from the npm registry. Every test that the package ships
// must pass.
//
// Not guaranteed: other versions of the packages or of Node (18 or later).
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package amqplib
