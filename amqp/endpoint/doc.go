// Package endpoint has the connection handling that AMQP 0-9-1, AMQP 1.0, MQTT and STOMP share,
// with or without TLS and WebSocket: reading, writing, logins, heartbeats, buffering for slow
// sockets, reading streams, and submitting commands and delivery reports.
//
// Each of them supplies a Protocol: a Receiver, which turns frames into commands, and a Sender,
// which turns the state machine's events into frames. Neither has a socket or a goroutine; Conn
// provides those. Package amqp/internal/pacing decides when Conn reads and submits, and
// session.Intake whether a Receiver takes a publish. Package amqp/internal/frontend has the code
// that Receivers and Senders share.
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
// alone. A connection that takes over a subscriber session first lets the previous one, if it is on
// this node, process the input that has arrived, for up to a second.
//
// Not guaranteed: that a client is read while the broker has too many commands in flight
// (Receiver.Flush), or while the connection withholds too much input (Receiver.Full). Once the
// client is connected, a Receiver should wait through Conn.Await and Conn.Call: heartbeats and
// closes go unread while it blocks.
//
// Concurrency: the Receiver and Commands belong to the reading goroutine, the Sender and Reports to
// the writing one. Outbox, Status, and Conn's Info, Close and session.Endpoint methods are safe
// from any goroutine.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package endpoint
