// Package definitions validates a definitions file (RabbitMQ's JSON) before any of it is imported.
// It reads the file, compares it with the cluster's state, and applies its declarations to a
// scratch state machine.
//
// Guarantees: Read and Check change nothing, and list every error, not only the first. The cluster
// accepts everything that Check accepts, provided that State is still current, because the dry run
// uses the real state machine. A Plan is idempotent: running it twice, or again after an
// interruption, gives the same result.
//
// Not guaranteed: that State is still current when a Plan runs.
//
// Concurrency: plain functions and values.
package definitions
