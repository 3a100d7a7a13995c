// Package founding decides whether a node without data may found a cluster. An empty directory
// does not prove a first start, because the node may have lost its volume. Every way of configuring
// a cluster collects Evidence from the nodes and registries that it knows, and calls Check.
//
// Guarantees: any sign of an existing cluster forbids founding, however long the node has waited. A
// node or registry that has not answered delays founding, so that the caller queries it again.
//
// Not guaranteed: that a cluster is noticed whose nodes all stay unreachable for the whole timeout.
//
// Concurrency: the package has no state.
package founding
