// Package console has the conventions that the command-line tools share: usage errors, interruption
// by a signal, progress reports, and the formats of values.
//
// Guarantees: the text from Cell and from a Reporter has no control characters. Work that ends
// quickly prints no progress.
//
// Not guaranteed: the wording of progress reports.
//
// Concurrency: the functions may be called from any goroutine. The callback from Progress must not
// be called concurrently.
package console
