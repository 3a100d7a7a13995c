// Package pattern matches names by the patterns of policies and permissions, which are written for PCRE.
//
// Guarantees: a pattern that Go's regexp takes means what it means there. Of what else PCRE has there are look-ahead and look-behind,
// atomic groups and back-references. A match is a function of pattern and name alone, and takes a bounded number of steps: a name on which
// it would take more is not matched.
//
// Not guaranteed: the rest of PCRE (recursion, conditions, possessive quantifiers). Compile refuses it.
//
// Concurrency: a Pattern may be used by many goroutines.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package pattern
