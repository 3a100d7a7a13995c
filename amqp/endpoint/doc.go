// Package endpoint has the connection handling that all AMQP versions share: reading, writing,
// heartbeats, buffering for slow sockets, and submitting commands and delivery reports.
//
// Each version supplies a Protocol: a Receiver, which turns frames into commands, and a Sender,
// which turns the state machine's events into frames. Neither has a socket, a clock or a goroutine;
// Conn provides those. Package amqp/internal/pacing decides when Conn reads and submits.
//
//	client ─ socket ─ Conn.read ─ Receiver ─ Commands ─ session
//	client ─ socket ─ Conn.write ─ Sender ─ Outbox ─ session's events, and the Receiver's notices
//
// An idle connection has one waiting goroutine, and neither a read buffer nor a writer. That more
// than halves its memory.
//
// Guarantees: events and notices reach the Sender in order. A client that does not read uses
// bounded memory: beyond 4 MiB, deliveries are dropped from memory and reread when they are due,
// and a client that does not read its replies is no longer read. A client is disconnected if it
// does not attach in time, misses two heartbeats, or does not answer a close; time in which the
// broker did not read does not count. When Serve returns, the socket is closed, the session is
// detached, and the connection's goroutines have ended. A panic in any of them ends that connection
// alone.
//
// Not guaranteed: that a client is read while the broker has too many commands in flight
// (Receiver.Flush) or withholds too many (Receiver.Full). A Receiver must not block for anything
// else, because heartbeats and closes would go unread; it uses Conn.Await and Conn.Call instead.
//
// Concurrency: the Receiver and Commands belong to the reading goroutine, the Sender and Reports to
// the writing one. Outbox, Status, and Conn's Info, Close and session.Endpoint methods are safe
// from any goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package endpoint
