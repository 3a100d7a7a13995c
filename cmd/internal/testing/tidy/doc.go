// Package tidy contains the tests of the repository's own rules: the purity of core, the supported
// API, package contracts, names and wording, and references in documents. The linter checks imports.
//
// Guarantees: a broken rule fails a test that names the file, the line and the rule.
//
// Not guaranteed: the purity of code that core calls through an interface. The rules examine only
// core's own code.
//
// Concurrency: tests only.
package tidy
