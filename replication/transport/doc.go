// Package transport carries frames between the nodes of a cluster over TCP. Each peer and direction
// has one connection for bulk data and one for urgent frames (heartbeats, votes). Each snapshot has
// its own connection. While a peer cannot be dialled, a third node may forward these connections.
// Nodes that are not members yet exchange single questions and answers (Inquire).
//
// Guarantees: frames on a connection arrive whole, verified (CRC32C) and in order, or the
// connection is closed. Both sides check the cluster and node ids before the first frame, and both
// log the reason for a refusal. Connected is called before anything is sent on a new connection, so
// that the caller can resend what the old one lost. Memory per peer is bounded, and an announced
// length allocates nothing before its bytes arrive. With TLS or a Guard that requires its secret,
// nothing from a stranger is passed on, and nothing is sent to one. If data makes no progress to a peer that
// answers pings, no frame passes either way until a direct connection or a detour carries data again. That takes
// longer while the pings are late too, so that random loss cuts nobody off.
//
// Not guaranteed: delivery, or order between bulk and urgent frames. Send drops a frame, and
// reports that, when the peer is disconnected or its queue is full. Queued frames are lost with
// their connection.
//
// Concurrency: Transport is safe from any goroutine. Receive is called from one goroutine per
// connection, and the payload is valid only during the call. The only nested locks are
// Transport.mu and then peer.mu.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package transport
