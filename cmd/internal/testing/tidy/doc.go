// Package tidy contains the tests of the repository's own rules: allowed imports, the purity of
// core, package contracts, names and wording, and references in documents.
//
// Guarantees: a broken rule fails a test that names the file, the line and the rule.
//
// Not guaranteed: the purity of code that core calls through an interface. The rules examine only
// core's own code.
//
// Concurrency: tests only.
package tidy
