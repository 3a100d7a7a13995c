// Package rehearsal is the child process of a drill. It promotes a copy of a standby's state,
// starts a node on it, and uses that node as a client would.
//
// Guarantees: it writes only below the plan's directory, listens only on loopback, and connects to
// nothing but its own node.
//
// Not guaranteed: a graceful end. The parent kills the process and removes the directory.
//
// Concurrency: Run is called once in a process.
package rehearsal
