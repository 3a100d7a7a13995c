// Package admission paces the opening of new connections and the cleanup of lost ones as the processors
// allow, so that a storm of reconnects does not stall the connected clients. Like CockroachDB's
// admission control, it watches the number of goroutines that wait for a processor.
//
// Guarantees: one connection in each interval is admitted under any load, and a burst of 50
// without delay. Waiting addresses take turns. The pace depends only on the clock and on the
// gauge, so it repeats in simulated time.
//
// Not guaranteed: a limit on the work of connections that are open.
//
// Concurrency: any goroutine may wait at a Gate.
package admission
