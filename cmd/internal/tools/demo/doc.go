// Package demo runs `understudy demo`: a failover, the trace of one message, or a pair that stays up, on nodes
// that are child processes of this program.
//
// Guarantees: the nodes listen on loopback addresses. They are killed, and their files are removed, before
// a demo returns.
//
// Not guaranteed: that the demo finishes within its time limit on an overloaded host.
//
// Concurrency: each demo has its own nodes and directory.
package demo
