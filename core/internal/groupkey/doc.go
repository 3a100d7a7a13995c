// Package groupkey finds the key of a message's group. A queue's x-message-group-key says where
// its messages' keys are, and the queue keeps only a digest of each.
//
// Guarantees: a message has the same key whether it is read from its record or from its kept routing data.
// A number is the same key as its digits.
//
// Not guaranteed: that different keys have different digests. Two such keys form one group, which costs
// parallelism but never order.
//
// Concurrency: none. A Message caches what it has parsed.
package groupkey
