// Package admission lets new connections begin their handshake at the pace that the processors
// allow, so that a storm of reconnects does not stall the connected clients. Like CockroachDB's
// admission control, it watches the number of goroutines that wait for a processor.
//
// Guarantees: at least 200 connections a second are admitted under any load, and a burst of 50
// without delay. Waiting addresses take turns. The pace depends only on the clock and on the
// gauge, so it repeats in simulated time.
//
// Not guaranteed: a limit on the work of connections that are open, or that close.
//
// Concurrency: any goroutine may wait at a Gate.
package admission
