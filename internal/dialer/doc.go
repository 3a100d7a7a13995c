// Package dialer connects to host names, also while the name servers are slow or unreachable.
//
// Guarantees: a lookup runs in the background, and outlives the caller that started it, so a caller
// with a short timeout succeeds on a later attempt. A name keeps its last addresses until a name
// server gives others, or answers that the name does not exist. A dial tries every address of a
// name, and an unresponsive address does not use up the time of the others.
//
// Not guaranteed: that a remembered address still belongs to its name. The caller's handshake must
// check who has answered. Nothing is remembered across a restart.
//
// Concurrency: everything may be called from any goroutine, also in simulated time.
package dialer
