// Package pattern matches names against the PCRE patterns of policies and permissions.
//
// Guarantees: a pattern that Go's regexp accepts has the same meaning here. Lookahead, lookbehind,
// atomic groups and back references are supported too. A match depends only on the pattern and the
// name, and its steps are limited: a name that needs more does not match. CompileBounded
// limits the size of a user's pattern.
//
// Not guaranteed: the rest of PCRE, such as recursion, conditionals and possessive quantifiers.
// Compile refuses them.
//
// Concurrency: a Pattern is safe for concurrent use.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package pattern
