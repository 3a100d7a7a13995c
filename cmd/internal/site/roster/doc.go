// Package roster is the replicated list of a deployment's sites, with their roles and the latest promotions.
//
// The primary keeps the list in its system group, so every standby and every initial snapshot has a copy.
//
// Guarantees: among standbys whose copies list another standby, at most one may be promoted without force, however
// old those copies are. Without automatic failover, groups begin to wait only for that standby, or for the next one
// while there is none. A restored cluster begins with an empty list.
//
// Not guaranteed: that a listed site is reachable. A new standby is listed about a second after its start. Removing a
// site assumes that it is gone.
//
// Concurrency: a List is a value. A Store may be used from any goroutine.
package roster
