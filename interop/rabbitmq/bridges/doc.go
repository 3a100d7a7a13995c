// Package bridges has shovels, federation and `migrate follow` work with the RabbitMQ that is installed, and between clusters whose leaders are
// killed.
//
// Guarantees: a message that is lost, or comes more often than the prefetch explains, fails the test.
//
// Not guaranteed: that a RabbitMQ of another version does the same.
//
// Concurrency: each test has its own nodes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package bridges
