// Package migrations lets the cluster run migrations from RabbitMQ: it stores their definitions and the agreed
// definitions, runs them as bridges, repeats their check, and lists their states.
//
// Guarantees: a migration continues after a restart or a failover, on the node that leads its vhost's
// group. A trial becomes a migration only after its copies are removed or accepted. No listing has a password.
// The migrations of a restored cluster do not contact RabbitMQ until it goes live.
//
// Not guaranteed: that the counters last when a migration changes its mode or its node.
//
// Concurrency: a Service is safe for concurrent use.
package migrations
