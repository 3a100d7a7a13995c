// Package apicall sends a command-line tool's request to the admin API and reads the response.
//
// Guarantees: memory is bounded, a response is never cut short silently, and no error contains the
// URL, which may have a password in it.
//
// Not guaranteed: a time limit, which the request's context must have.
//
// Concurrency: safe from any goroutine.
package apicall
