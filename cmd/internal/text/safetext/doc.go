// Package safetext makes text from clients safe to show: in a terminal, a log, a command or a metric's label.
//
// Guarantees: escaped text is valid UTF-8 and has no control or bidirectional formatting character
// except newline and tab. Escaping valid JSON gives valid JSON with the same values.
//
// Not guaranteed: that Redact finds a secret outside of a URL, or that a Scrubber finds a short,
// unquoted secret that it was not given.
//
// Concurrency: pure functions; a Writer is as safe as the writer that it wraps.
package safetext
