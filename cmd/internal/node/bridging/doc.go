// Package bridging connects package bridge, which knows no Raft groups, to a node's replicated
// state. It finds the shovels and federation links that the node must run, and reads the queues,
// exchanges and bindings that they need.
//
// Guarantees: only the leader of a vhost's group runs its bridges, and a standby runs none. A group
// that is out of service stops only its own bridges. A running bridge is not reported as deleted,
// which would remove its queue at the other broker, because its group cannot be read.
//
// Not guaranteed: that a new queue or exchange is federated at once. Their list is cached for three
// seconds.
//
// Concurrency: one goroutine uses a Finder. The functions of Look may be called from any goroutine.
package bridging
