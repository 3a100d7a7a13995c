// Package policies interprets the definitions of policies. It validates them, merges a policy with an
// operator policy, and translates their keys into arguments, replication modes, session settings and sampling.
//
// Guarantees: a result depends only on the parameters, among them the feature level wherever a rule has
// changed. A policy that an older level has stored still parses, and its invalid values have no effect.
//
// Not guaranteed: which policy applies to an object. The state machine stores, ranks and matches policies.
//
// Concurrency: the package has no state. Results may share memory with the tables that were passed.
package policies
