// Package support collects a node's part of a support bundle, and fetches those of other nodes.
//
// Guarantees: secrets are removed on the node that has them, before a report is sent anywhere. A
// report is built only from the parts listed in parts.go; messages, definitions, users,
// connections, the audit log, the command line and the environment are not among them. Each part
// has a limit of time and size, and a part that fails costs no other. Nothing here needs a quorum.
//
// Not guaranteed: anonymity. A report has names, such as those of hosts, vhosts and queues.
//
// Concurrency: a Service is safe from any goroutine. Only one report at a time reads each part, so
// a part that hangs holds one goroutine.
package support
