// Package encryption is a running node's part in encryption at rest. It follows changes of the
// master keys, counts the bytes under each key, and rewrites outdated files on request.
//
// Guarantees: keys that cannot be read or used never stop the node; it keeps the former ones and
// reports the fault. A rewrite succeeds only once no outdated file is left, and never takes the
// disk below its alarm.
//
// Not guaranteed: that a rewrite continues after a restart; starting it again repeats no work.
// Replaced files are removed, not erased from the device.
//
// Concurrency: a Service is safe from any goroutine.
package encryption
