// Package logs filters a process's log by levels that can change while it runs, and keeps the most
// recent lines in memory.
//
// Guarantees: a line's component follows from the package that wrote it. The kept lines are bounded
// in bytes, and debug lines never displace others. Shareable prints the text of an attribute only
// if its key is listed in share.go, so a new attribute is hidden until someone has reviewed it.
//
// Not guaranteed: that levels or lines outlive the process.
//
// Concurrency: everything is safe from any goroutine. A line below all levels takes no lock.
package logs
