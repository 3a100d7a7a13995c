// Package rawclient speaks AMQP 0-9-1 where a client library does not suffice. Conn generates load:
// it reads and writes frames in large blocks, without allocating per message. Frames sends
// arbitrary, also invalid, frames and reads one event at a time. Tap prints another connection's
// frames. ServeNull and ServeStored are brokers that do the least work, as baselines.
//
// Guarantees: a close by the broker is an error with its code and text for Conn, and an event for
// Frames. Incoming frames are checked for their end byte, and by Frames for the negotiated size.
// Every read and write of Frames has a timeout.
//
// Not guaranteed: heartbeats. Conn supports only channel 1 and no unsolicited methods.
//
// Concurrency: one goroutine may write (Publish, Ack, Flush; Write, Send) while another reads
// (Confirm, Next). A Tap calls Say in the goroutine that writes to it.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rawclient
