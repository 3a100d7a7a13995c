// Package transactions kills nodes with -9 while a transaction of AMQP 1.0 is being committed.
//
// A round is one transaction over six queues on three nodes. Its client moves messages: it accepts what came from some
// queues and sends to others. The leader of the vhost's group, or the node that the client is connected to, dies a moment before
// the client says `discharge`, while the answer is under way, or when it is there.
//
// Guarantees: after a round that passes, either all of the transaction is there or nothing, and all if its client had heard
// so. What was delivered and not accepted by it, or accepted in vain, comes again, once and in order. A client whose
// node lives gets an answer. A failing round prints the command that replays its choices (seed); the timing of processes is the machine's.
//
// Not guaranteed: anything about disks that lose what they had synced.
//
// Concurrency: rounds run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package transactions
