// Package surface checks the names that other programs depend on against the records in
// cmd/internal/testing/tidy/testdata: exported Go names, commands, flags, settings, routes, JSON
// fields, metrics and label values. A record has one line per name, with the name's type.
//
// Guarantees: a test fails when a recorded line is no longer true, and when a name has no line.
// `make surface` adds the missing lines and never removes one.
//
// Not guaranteed: that a name still behaves as it did, or that a constant keeps its value. A line
// may be removed by hand only if its name was never released; interop/upgrade checks that.
//
// Concurrency: one test per record.
package surface
