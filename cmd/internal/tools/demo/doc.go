// Package demo runs `understudy demo`: a failover, or the trace of one message, on nodes that are
// child processes of this program.
//
// Guarantees: the nodes listen on loopback addresses. Run kills them and removes their files before
// it returns.
//
// Not guaranteed: that the demo finishes within its time limit on an overloaded host.
//
// Concurrency: each call of Run has its own ports and directory. It writes its output from several
// goroutines.
package demo
