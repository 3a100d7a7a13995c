// Package peersecret secures a connection between two nodes that share a secret and have no
// certificates. The connection is TLS 1.3, and OPAQUE (RFC 9807) proves the secret. DESIGN.md gives
// the reasons.
//
// Guarantees: a secured connection is encrypted, and its other end knows an accepted secret. A
// stranger who records, relays, accepts or opens connections cannot test guesses offline. A Guard
// allows 10 failed proofs a second on incoming connections, and as many on outgoing ones. Addresses
// share those attempts fairly.
//
// Not guaranteed: which holder of the secret is at the other end, or any protection while the
// secret is optional.
//
// Concurrency: a Guard may be used from any goroutine.
package peersecret
