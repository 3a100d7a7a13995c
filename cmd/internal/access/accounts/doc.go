// Package accounts keeps a node's copy of the cluster's local users, their permissions and the list
// of vhosts, by which every client is authorized. It also validates changes of them, and proposes
// those to the system group.
//
// Guarantees: a change that returns nil has been applied, shows in this node's copy, and is in the
// audit log under the principal of its request. Propose leaves the audit line to its caller.
// Registry and Vhost never wait for the system group. A token or LDAP user never gets the rights of
// a local user of the same name. No local user can lock the last administrator out.
//
// Not guaranteed: that the copy has a change made at another node before the next Refresh, or that
// a change which returned api.Unavailable is not applied later. Administrators at two
// nodes can demote each other in the same instant.
//
// Concurrency: Connect is called before the first Refresh, and Applied in the system group's apply
// goroutine. Everything else may be called from any goroutine.
package accounts
