// Package rhea runs programs with the Node client rhea for AMQP 1.0, as anybody would write them, against the built broker.
//
// Guarantees: rhea is the pinned release from the npm registry. The programs know of the broker only its addresses.
//
// Not guaranteed: anything about other versions of rhea or of Node (18 or later).
//
// Concurrency: every program is a process; a test talks to its own.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rhea
