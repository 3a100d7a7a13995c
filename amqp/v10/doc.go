// Package v10 is the AMQP 1.0 endpoint: it translates one connection's frames into commands of its session, and the
// session's events back into frames.
//
// A link is a channel of the session: attaching one opens it, and whatever ends a link ends that channel alone. Sessions
// of AMQP 1.0 are this connection's alone: windows, handles and the numbers of deliveries.
//
//	receiver   frames in, commands and notices out; belongs to the reading goroutine
//	sender     events and notices in, frames out; belongs to the writing goroutine
//	link       what both know of a link
//	transaction   messages on a channel of its own, and settlements of any deliveries
//	terminus   what outlives the connection of a link: a session of its own (DESIGN.md)
//	request    what a client asks of /management: commands on a channel of its own, and their replies
//
// Guarantees: a transfer is answered as accepted once its message is in all its queues, on disk at a majority; as
// released where no queue takes it; as rejected where one refuses it. A receiver gets no more than the credit that it has
// granted. A message comes with the octets that its sender wrote, but for header and annotations. What is wrong ends the
// smallest thing that has to end: link, session or connection. Memory is taken for what has come, not for what is announced.
//
// A link whose terminus is to be kept goes on where it was, on another connection and another node too: what its client had not
// settled comes again under its tags, and what it had sent is enqueued once.
//
// A transaction is seen whole or not at all, over all links of the connection; it comes to nothing where one of its messages
// would reach no queue.
//
// Every field of an attach is honoured or refuses the link, except hints that change no result.
//
// Not guaranteed: a browser sees no snapshot. It misses messages that consumers hold as it passes.
//
// Concurrency: a Protocol is driven by its endpoint.Conn.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package v10
