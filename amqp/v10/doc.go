// Package v10 is the AMQP 1.0 endpoint. It translates a connection's frames into session commands,
// and the session's events into frames.
//
// A link is a channel of the broker's session: attaching opens the channel, and a link error closes
// only that channel. AMQP 1.0's own sessions (windows, handles, delivery ids) are local to the
// connection.
//
//	receiver     frames in, commands and notices out; belongs to the reading goroutine
//	sender       events and notices in, frames out; belongs to the writing goroutine
//	link         the state of a link that both use
//	transaction  messages on a dedicated channel, and settlements of any deliveries
//	terminus     link state that outlives the connection, in its own session (DESIGN.md)
//	request      a request to /management: commands on a dedicated channel, and their replies
//
// Guarantees: a transfer is accepted once its message is in all its queues and on a majority's
// disks, released if it routes to no queue, and rejected if a queue refuses it. A receiver never
// gets more than its credit. A message is delivered byte for byte, except for its header and
// annotations. An error ends the smallest possible scope: link, session or connection. Memory is
// allocated for received bytes, not for announced ones.
//
// A link with a retained terminus resumes on any connection and node. Unsettled deliveries are
// resent under their tags, and sent messages are enqueued once.
//
// A transaction is atomic across all links of the connection. It rolls back if one of its messages
// routes to no queue.
//
// Every field of an attach is honoured or refuses the link, except hints that change no result.
//
// Not guaranteed: that a queue browser sees a snapshot. It misses messages that consumers hold as
// it passes.
//
// Concurrency: a Protocol is driven by its endpoint.Conn.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package v10
