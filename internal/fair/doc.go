// Package fair shares a node's scarce resources among the addresses of its clients. A Room holds the
// connections of a port, and Turns limit the handshakes, password hashes and other work that run at
// once. DESIGN.md gives the reasons.
//
// Guarantees: an address may use all of a resource that no other address wants, except with
// NewSingleTurns and NewTurnsForEach. A free turn goes to the waiting address that holds the fewest, and
// the clients of one address are served in order. No turn is revoked for a client of the same address. A
// full Room admits a connection from another address if one address has more than half of its connections.
//
// Not guaranteed: fairness among the clients of one address, or protection against many addresses
// that act together.
//
// Concurrency: everything may be called from any goroutine.
package fair
