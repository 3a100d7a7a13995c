// Package rawlink is the AMQP 1.0 counterpart of rawclient.Conn: it generates load in large blocks,
// without allocating per message. A Worker runs transactions over many links instead. ServeNull is
// a broker that does almost no work.
//
// Guarantees: credit and the session window are respected. A close by the broker is an error with
// its condition and description.
//
// Not guaranteed: heartbeats, multi-frame messages, or several links per connection except in a
// Worker.
//
// Concurrency: one goroutine may write (Publish, Ack, Flush) while another reads (Confirm, Next). A
// Worker belongs to one goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rawlink
