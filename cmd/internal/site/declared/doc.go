// Package declared gives a deployment the protection that its settings declare. It finds the role of a node without
// data, and applies the replication mode, automatic failover and backups at the primary. DESIGN.md gives the reasons.
//
// Guarantees: starting any node again with the same settings founds no second cluster, and discards no data. A cluster
// is founded or restored only when every listed node has answered that it is empty. A setting is applied once for each
// value, so it never undoes a later command.
//
// Not guaranteed: that a site is noticed which the settings do not list.
//
// Concurrency: a Service and an Asker are safe from any goroutine.
package declared
