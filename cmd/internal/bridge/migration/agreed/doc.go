// Package agreed compares the definitions of a vhost at RabbitMQ and in this cluster. Its Record has the state on which
// the two last agreed, which tells a new object at one broker from one that was deleted at the other.
//
// Guarantees: the comparison changes no broker. A Record holds only digests, and so no names and no password hashes.
//
// Not guaranteed: that a change is noticed if the digests of its two values are equal, which happens once in 4 billion.
//
// Concurrency: a Record belongs to one goroutine.
package agreed
