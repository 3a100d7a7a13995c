// Package namefilter selects names by a user's regular expression, for one request.
//
// Guarantees: the size of the expression and the work of one Filter are limited. A Filter that has
// reached a limit reports an error.
//
// Not guaranteed: a complete selection after such an error.
//
// Concurrency: a Filter may be used from any goroutine.
package namefilter
