// Package standby runs a primary and its standby as processes, and tests switchover and failover.
//
// In two rounds of three, nodes can lose power and with it some or all unsynced writes. The other
// rounds run the released binary, whose killed nodes keep what the kernel has.
//
// Guarantees: a passing round lost only what its mode allows, duplicated nothing, tore no
// transaction, delivered nothing early and dead-lettered nothing for a wrong reason. The former
// primary served nobody while fenced or after a switchover. All promoted nodes stopped replaying at
// the same entries, with the primary's log and state up to there, and ended in the same state.
// Expiring, delayed and in-flight messages crossed the switch. Each round prints its faults and
// their steps; a failing round prints a command that replays its random choices, but not the
// timing.
//
// Not guaranteed: anything about disks that lose synced data.
//
// Concurrency: rounds run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package standby
