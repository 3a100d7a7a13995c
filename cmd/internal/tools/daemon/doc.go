// Package daemon runs a node as an operating-system service, for `understudy serve`. It handles
// signals, notifies systemd, restarts the node within the process, and adapts to the container
// image.
//
// Guarantees: the first SIGTERM or SIGINT starts a graceful shutdown, and a second one abandons it.
// Fault injection is compiled in only with the build tag powercut.
//
// Not guaranteed: that a graceful shutdown finishes in time. The next start recovers from the log.
//
// Concurrency: call Run once in a process.
package daemon
