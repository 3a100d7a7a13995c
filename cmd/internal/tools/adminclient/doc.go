// Package adminclient is the command-line tools' client of the admin API. Send makes one HTTP
// request. Client adds credentials, time limits, errors that name the flag to correct, and the
// operations that take several requests, such as replacing a member.
//
// Guarantees: memory is bounded, and a response is never truncated silently. No error of Send
// contains the URL, which may have a password in it.
//
// Not guaranteed: a time limit in Send, which the request's context must have. The errors of Client
// may contain the URL, so callers redact them. An interrupted request may still take effect. List may fail after
// it has passed on some items.
//
// Concurrency: Send is safe from any goroutine. A Client is for one goroutine.
package adminclient
