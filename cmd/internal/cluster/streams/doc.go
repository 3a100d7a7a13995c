// Package streams carries the messages of streams between nodes. Readers serves consumers, from
// this node's replica or from another's. Fetcher copies the messages that a replica is missing
// after a snapshot or the loss of a file.
//
// Guarantees: a reader returns messages in the order of their offsets and never twice, also while
// the replica comes to its node or leaves it. It returns none that synchronous replication still
// withholds. Messages count as lost only after every other replica has answered that it has none of
// them. MayRetire refuses while the streams may depend on the replica.
//
// Not guaranteed: that a reader sees messages which retention removes meanwhile, or progress while
// no replica answers.
//
// Concurrency: each reader belongs to one goroutine, and one goroutine runs Fetcher.Task.
// Everything else may be called from any goroutine.
package streams
