// Package listener accepts connections on a node's ports, for any protocol.
//
// Guarantees: Accept returns only when its listener is closed; it logs any other error and retries.
// At the connection limit, a new connection displaces another or is closed at once, and the log
// names the limit to raise. So clients cannot use up the file descriptors that the Raft log needs.
// Balancers accepts a PROXY header only from a trusted address, and no header makes a client on
// another host look local.
//
// Not guaranteed: that a refused client receives a reason.
//
// Concurrency: one goroutine calls Accept; any may call Close, and the methods of Balancers.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package listener
