// Package transactions kills nodes while an AMQP 1.0 transaction is being committed.
//
// A round is one transaction over six queues on three nodes, which accepts deliveries from some
// queues and sends to others. The vhost's leader or the client's node is killed just before, during
// or after the reply to `discharge`.
//
// Guarantees: in a passing round all of the transaction took effect or none of it, and all of it if
// the client saw success. Unsettled deliveries return once and in order. A client whose node
// survives gets a reply. A failing round prints a command that replays its random choices, but not
// the timing.
//
// Not guaranteed: anything about disks that lose synced data.
//
// Concurrency: rounds run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package transactions
