// Package stomp is the endpoint of STOMP 1.0, 1.1 and 1.2, with RabbitMQ's destinations and
// headers.
//
// A connection uses one channel of its session, in confirm mode, so the state machine ignores every
// frame that follows a refused one. Each open transaction has a further channel, which fails
// separately. Messages are stored in the form of AMQP 0-9-1.
//
// Guarantees: RECEIPT and ERROR frames keep the order of the client's frames. The receipt of a SEND
// is a confirm, and within a transaction it waits for the commit. A commit is atomic, and no later
// frame is processed before it has succeeded. A cumulative ACK covers one subscription. The memory
// for a frame is bounded, and grows only as its bytes arrive.
//
// Not guaranteed: that an ERROR ends the connection. As in RabbitMQ, a well-formed frame with a
// missing or invalid header is reported and skipped.
//
// Concurrency: the receiver belongs to the reading goroutine, and the sender to the writing one.
// They share the pending replies and each subscription's unsettled deliveries, which have locks.
package stomp
