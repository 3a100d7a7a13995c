// Package reconfigure shows and changes the settings and log levels of running nodes.
//
// Guarantees: a reload first checks the files of all chosen nodes, and changes no node if one has
// an error or does not answer. No result has a secret. Nothing here needs a quorum.
//
// Not guaranteed: that all nodes change if a node fails, or its file is edited, between the check
// and the change. The error then names the nodes that have changed.
//
// Concurrency: a Service is safe from any goroutine.
package reconfigure
