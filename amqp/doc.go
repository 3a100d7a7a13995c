// Package amqp accepts clients. It runs the listeners, TLS and WebSocket. On an AMQP port, it picks
// the version by the connection's protocol header; MQTT and STOMP have ports of their own.
//
// Guarantees: on an AMQP port, a peer that does not speak AMQP receives a supported protocol header
// and is disconnected. The number of connections is limited, and so are the time and memory of a
// connection that has not logged in. No address can keep others from their handshakes (see package
// fair). Close sends every client the reason and waits for its reply.
//
// Not guaranteed: an early refusal. Limits per user or vhost are checked when the connection is
// opened.
//
// Concurrency: a Server is safe for concurrent use.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package amqp
