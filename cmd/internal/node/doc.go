// Package node is one running Understudy. It connects the data directory, the store, the Raft
// groups, the session broker, replication to a standby, the AMQP listeners and the admin port.
// It declares no request between nodes: each belongs to the package of its subject.
//
// Guarantees: Ready returns nil only if the node is registered in every group, the cluster has its
// id and its first vhost and user, the disk has room, and the node is not stopping. Stop transfers
// leadership, closes clients with 320 and writes a checkpoint. Errors of Start name the remedy, and
// leave nothing open or running. start.go lists the steps that build a node. The settings never
// change: package startup decides what the node is, and place.go carries out that plan.
//
// Not guaranteed: that Stop returns in time while a disk hangs. The caller limits it.
//
// Concurrency: Start and Stop are called once each. Everything else may be called from any
// goroutine.
package node
