// Package platform is a node's access to the network and to the files beside its data directory.
//
// Guarantees: the zero Host and System use the operating system, and return its connections without
// a wrapper, so that callers can use the system calls of a *net.TCPConn. A Unix socket of System
// admits only the process's user and root, and its path may be of any length.
//
// Not guaranteed: that another Network returns a *net.TCPConn. Its addresses are *net.TCPAddr.
//
// Concurrency: everything may be called from any goroutine.
package platform
