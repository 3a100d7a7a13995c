// Package discovery finds the cluster of a node that has RabbitMQ's configuration, or decides that
// the node founds it.
//
// Guarantees: nodes with the same Plan form one cluster, in any order and through restarts, under
// the conditions in DESIGN.md. A joining node never gets an id that was used before.
//
// Not guaranteed: progress while the first node or a majority is missing. If the size is unknown, a
// cluster that DNS or Consul does not list may be overlooked.
//
// Concurrency: Find is called at most once, and before Attach and Watch. The other methods are safe
// from any goroutine.
package discovery
