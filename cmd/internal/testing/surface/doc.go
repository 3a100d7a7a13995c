// Package surface checks the names that other programs depend on against the records in
// cmd/internal/testing/tidy/testdata: commands, flags, settings, routes, JSON fields, metrics and
// label values. A record has one line per name, with the name's type.
//
// Guarantees: a test fails when a recorded line is no longer true, and when a name has no line.
// `make surface` rewrites the records.
//
// Not guaranteed: that a name still behaves as it did. A
// released name may go only if the changelog lists it; interop/upgrade checks that.
//
// Concurrency: one test per record.
package surface
