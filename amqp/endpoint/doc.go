// Package endpoint is what the endpoints of all AMQP versions share: how a connection is read and written, how long
// its client may be silent, what waits for a slow socket, and when the machine hears of what a client has asked for
// or was sent.
//
// A version brings a Protocol: a Receiver, which makes commands of its frames, and a Sender, which makes frames of
// the machine's events. They have no socket, clock or goroutine, and ask a Conn, which has them, for what needs one.
//
//	client ─ socket ─ Conn.read ─ Receiver ─ Commands ─ session
//	client ─ socket ─ Conn.write ─ Sender ─ Outbox ─ session's events, and the Receiver's notices
//
// Guarantees: events and notices reach the Sender in the order in which they came. Memory is bounded for a client
// that does not read: delivered messages are let go of beyond 4 MiB and read again when their turn comes, and a
// client that does not take its answers is not read any more. A client that does not attach in time, is silent for
// two of its heartbeats, or does not answer a close is cut; time for which the broker itself did not read it does not
// count. When Serve comes back the socket is closed, the session left, and no goroutine of the connection's runs.
// A panic in any of those goroutines ends that connection alone.
//
// Not guaranteed: that a client is read while the broker has too much under way (Receiver.Flush) or keeps too much
// back (Receiver.Full). A Receiver that waits for anything else keeps its client's heartbeats and closes from being
// read: that is what Conn.Await and Conn.Call are for.
//
// Concurrency: the Receiver belongs to the reading goroutine, the Sender to the writing one. Info, Close and the
// session.Endpoint methods of a Conn are safe from any, as are an Outbox and a Status. Commands belongs to the
// reading goroutine, Reports to the writing one.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package endpoint
