// Package linkmode gives every data group the cluster's replication mode, and reports each vhost's mode.
//
// The mode is a global parameter of the system group, and each data group keeps a copy. Without the parameter, the
// list of sites says whether the groups get core.DefaultMode.
//
// Guarantees: once Spread has returned, its groups have the mode. A later group gets it before its first client,
// together with the standby for which the others wait.
//
// Not guaranteed: that confirms wait at once. They begin to wait when a standby has caught up, as List reports.
//
// Concurrency: all functions are safe from any goroutine.
package linkmode
