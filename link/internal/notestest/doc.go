// Package notestest has a source.Notes for tests to embed.
//
// Guarantees: it records nothing.
//
// Not guaranteed: the method Note, which each test supplies.
//
// Concurrency: the package has no state.
package notestest
