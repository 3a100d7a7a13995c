// Package vhosts plans the commands that make the system group and the data groups agree on the set
// of vhosts. Its Task proposes them on the system group's leader.
//
// Guarantees: Plan depends only on the groups' state. Running any part of a plan, in any order,
// twice or late, and then planning again converges: each registered vhost exists in its group under
// its registered name, and no group holds a vhost that has a tombstone. No plan deletes a vhost
// that has no tombstone. No plan creates a vhost that has moved: package relocate finds its copy.
//
// Not guaranteed: that the input is current. The commands of an outdated plan have no effect, or a
// later plan reverts them.
//
// Concurrency: one goroutine runs Task. Everything else may be called from any goroutine.
package vhosts
