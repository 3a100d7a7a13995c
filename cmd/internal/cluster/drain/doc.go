// Package drain disconnects clients before a planned operation: the stop or the drain of a node, the
// move of a vhost, or a switchover. DESIGN.md has the steps and their reasons.
//
// Guarantees: clients get time to settle their deliveries, and can publish meanwhile. A client's input
// is stored up to its answer to the close, except for the publishes whose confirms it still awaits
// then. Every wait is limited. A node whose coordinator has failed admits clients again by itself.
//
// Not guaranteed: anything for the clients of a node that has no quorum, or for input
// that arrives after the close's timeout.
//
// Concurrency: safe from any goroutine.
package drain
