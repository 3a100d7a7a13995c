// Package store persists the state machines. One Pebble database holds each group's state as rows,
// and the message contents that have outlived their log segments. Snapshots carry both to another
// node.
//
// Guarantees: a checkpoint writes the changed rows and the applied index in one atomic batch, so
// the state that survives a crash is exactly that of its applied index. Durable reports a
// checkpoint only once it is on disk. A message's content stays readable while it is referenced:
// before, during and after its move out of the log. A truncated, damaged or oversized snapshot is
// refused and changes nothing. An install is atomic and can be repeated. A group with an unreadable
// row does not open.
//
// Not guaranteed: changes after the newest checkpoint. The Raft log is the only write-ahead log. A
// Pebble failure goes to Options.Fatal, which ends the process. There are two exceptions: calls
// wait while disk space or file descriptors are exhausted, and reading damaged data returns an
// error.
//
// Concurrency: a Group's methods belong to its apply goroutine, except for those documented as safe
// from any goroutine, such as Applied, Durable, Conf, Content, Stage and View. A DB is safe for
// concurrent use. Nothing may be used after Close.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package store
