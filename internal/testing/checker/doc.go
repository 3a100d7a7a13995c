// Package checker records the history of a load and checks it: every confirmed message must arrive
// once, in order and unchanged.
//
// Guarantees: a History that passes Check has no lost, phantom, duplicated, reordered or changed
// message, and none that was refused; Report lists the rules. CheckMixed also requires that each
// confirmed message was consumed, dead-lettered for a valid reason or dropped by an overflow, that
// transactions are atomic, and that the final drain is in priority order.
//
// Not guaranteed: the arrival of a publish whose connection broke before its confirm, although it
// must not arrive twice. A stale delivery, which a paused node had already written to a socket
// buffer, counts only if its consumer was heard from again. After History.LoseSite, a message may
// be redelivered if no confirmed publish followed its ack.
//
// Concurrency: each Producer and Consumer belongs to one goroutine; any goroutine may read their
// counters. Call Check after all have ended.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package checker
