// Package textfile reads text files as editors and shells save them.
//
// Guarantees: the result is UTF-8 without a byte order mark, and every line ends with LF. The input
// may be UTF-8, or UTF-16 with a byte order mark, with LF, CRLF or CR line ends. Line numbers are
// preserved.
//
// Not guaranteed: other encodings. Their bytes pass through unchanged, so that the caller can
// report the line that is not UTF-8. Check names the two that would otherwise pass for UTF-8.
//
// Concurrency: the functions may be called from any goroutine.
package textfile
