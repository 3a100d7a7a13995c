// Command rabbithole uses a broker's HTTP API through rabbit-hole v2, as the Terraform provider
// does: it creates, reads, changes and deletes one object of each kind. It is a separate module, so
// that the broker does not depend on the client.
//
// Guarantees: it prints each mismatch and exits with 1, or else exits with 0. It deletes what it
// created.
//
// Not guaranteed: two concurrent runs against one broker.
//
// Concurrency: one goroutine.
package main
