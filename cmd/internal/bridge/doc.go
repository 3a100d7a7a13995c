// Package bridge moves messages between this cluster and other brokers, or between vhosts: shovels,
// federation links and the transfers of package migration.
//
// A bridge is a parameter of a vhost (core.VhostParameterInfo) and runs on the node that leads the
// vhost's group. It is an AMQP client at both ends. An end in this cluster is connected within the
// process, with the rights of the bridge's owner. DESIGN.md has the reasons.
//
// Guarantees: with ack mode on-confirm a message is settled at its source once its destination has
// confirmed it or it is set aside. While only the destination fails, the bridge keeps the source's
// deliveries. Between two clusters of Understudy each message arrives once and in order. Bridges
// connect where the Guard lets them, and never to link-local addresses. No password is logged or
// part of an error or a status.
//
// Not guaranteed: that a message arrives once to or from other brokers (the prefetch bounds the
// duplicates of a failure), or in order at another broker's queue that becomes full.
//
// Concurrency: a Supervisor is safe for concurrent use; each bridge is one goroutine and those of
// its connections.
package bridge
