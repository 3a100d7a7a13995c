// Package codec encodes the rows of the state machine. One function describes a row's format for both
// directions: it passes each field to a Coder, which either appends it or fills it. The package also has the
// formats of keys, and of the chunks of ready messages, notes and deliveries.
//
// Guarantees: equal rows have equal bytes, and encoding writes to no field. Decoding never panics, and allocates
// in proportion to its input. After the first error, Coder.Err wraps ErrRow and the remaining input is dropped.
//
// Not guaranteed: that a row describes itself. The formats are stored and hashed, so a new field may only be
// added at the end, behind Coder.Tail.
//
// Concurrency: none. A Coder belongs to one goroutine at a time.
package codec
