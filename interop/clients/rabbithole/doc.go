// Package rabbithole runs the tests of rabbit-hole, the Go client of RabbitMQ's HTTP API on which
// the Terraform provider and the Kubernetes operators are built, against the built broker.
//
// Guarantees: the module is a pinned release. Only the addresses in its tests are changed, so that
// its shovels and upstreams reach this test's ports and nothing else. Every test must pass.
//
// Not guaranteed: the tests that the module marks as pending.
//
// Concurrency: the module's tests share one node.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rabbithole
