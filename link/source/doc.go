// Package source is the primary's side of replication: the HTTP server on the link port.
//
// Guarantees: an answer holds only complete entries that this node has applied, in order. Without a
// configured token every route returns 404. A wrong or missing token gets 401, and a read-only
// token gets 403 on the routes that drain and fence. Tokens are compared in constant time, and
// reloaded when their file changes. A request's size, its waiting time and its answer are bounded.
// Every read, acknowledgement and heartbeat extends the log retention of its reader. A stream ends
// within two seconds of its token's removal.
//
// Not guaranteed: that an answer arrives; the next request, or a stream's Ack, confirms that. The
// identity of a reader: any holder of a token may use any reader's name.
//
// Concurrency: a Server is safe from any goroutine. Close it to end its streams.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package source
