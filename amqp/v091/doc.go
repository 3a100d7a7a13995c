// Package v091 is the AMQP 0-9-1 endpoint. It translates a connection's frames into session
// commands, and the session's events into frames.
//
// Channel state (confirm mode, prefetch, consumers, delivery tags, declarations) lives in the
// replicated state machine. So every method with a reply is a command, and its reply arrives as an
// event, in order. The endpoint keeps only connection state: the handshake, incomplete messages,
// generated names and the next confirm number.
//
// A named session resumes where its previous connection ended. For that, the endpoint tracks the
// tags written on this connection and the names of server-named queues, and reports the session's
// status to the client (status.go, announce.go).
//
// An exact session continues at the very frame (exact_*.go, amqp/sidecar/PROTOCOL.md).
//
// endpoint.Conn drives two halves, which do no I/O:
//
//	receiver   frames in, commands and notices out; belongs to the reading goroutine
//	sender     events and notices in, frames out; belongs to the writing goroutine
//	shared     the state that both use
//
// Guarantees: limits are checked before memory is allocated, and an announced size allocates
// nothing. A body that arrives whole is copied once, from the read buffer into the session's batch,
// without allocation. basic.return precedes its confirm. After the broker's channel.close only
// channel.close-ok follows, and nothing follows connection.close. Commands sent before a protocol
// error take effect. Replies on a channel keep the order of the requests, up to the channel.close
// for the first one that the state machine or the endpoint refuses.
//
// While publishers are blocked (session.Flow), a publish and everything after it on its channel is
// withheld in order. No settlement on any channel passes a withheld publish: it admits the publish
// (session.Intake.Admit), or waits too. When the withheld frames reach their limit, the connection is
// no longer read.
//
// Declaring another connection's exclusive queue waits until that connection is known to be alive
// or gone, for at most endpoint.Options.OccupiedWait, because a client that reconnects quickly
// would treat 405 as final. Later frames on that channel wait in order; other channels continue.
// The wait ends early if the withheld frames reach their limit, or if the client closes the channel
// or connection without having published after the declaration.
//
// Not guaranteed: replies to requests that were pipelined before an error that closes the
// connection. Without negotiated heartbeats, only TCP keep-alive detects a dead client.
//
// Concurrency: New is safe from any goroutine. Its result follows the rules of endpoint.Protocol.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package v091
