// Package rawlink speaks AMQP 1.0 over a socket to load a broker more than a client library can: frames are written and read
// in large blocks, and nothing is allocated per message. It is what rawclient.Conn is for AMQP 0-9-1, call by call.
//
// Guarantees: credit and the session's window are kept. What the broker ends is an error with its condition and description.
//
// A Worker has many links and transactions over them instead, for tests of what becomes of those. ServeNull is the other end: a broker
// that does next to nothing.
//
// Not guaranteed: signs of life (a connection has traffic), more than one link per connection but for a Worker, messages of many frames.
//
// Concurrency: one goroutine may write (Publish, Ack, Flush) while another reads (Confirm, Next). A Worker is one goroutine's.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rawlink
