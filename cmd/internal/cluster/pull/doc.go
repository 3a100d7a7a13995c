// Package pull moves messages between the fragments of a vhost, to those whose consumers can take
// them. The leader of a fragment's group pulls for that fragment's consumers, and a client's node
// pulls before a basic.get or a drain. DESIGN.md has the protocol and the rules.
//
// Guarantees: a message is ready in at most one fragment, and is never lost, whichever node or
// leader fails and however many nodes pull at once. That holds across a promotion if the vhost's
// confirms wait for the standby. Messages of one origin arrive in their order. No pull begins
// without a consumer, a get or a drain. A fragment that is unavailable delays no pull between
// others by more than a second.
//
// Not guaranteed: order between fragments. An asynchronous standby may lose or duplicate a pulled
// message at its promotion. Messages in transit wait while either fragment is unavailable. The
// count of pulled messages may miss the batches that are in transit when a leader changes.
//
// Concurrency: a Service is safe from any goroutine, except from one that applies entries.
package pull
