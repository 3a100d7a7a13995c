// Package coretest drives a core.Machine in tests. It frames commands as entries, acts as the
// nodes, and checks the state machine's guarantees.
//
// Guarantees: after every entry of a Driver, the incremental fingerprint equals the recomputed one
// and that of a replica with other Raft indexes. A state loaded from the checkpointed rows has the
// same fingerprint. Otherwise the test fails.
//
// Not guaranteed: speed.
//
// Concurrency: none.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package coretest
