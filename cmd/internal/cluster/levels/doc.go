// Package levels raises a cluster's feature level, which decides the formats and behaviour that its
// groups may use, and reports the progress of an upgrade.
//
// Guarantees: the level never exceeds what every member, and every standby with retained log, has
// reported that it reads. It rises a day after the last node was upgraded, or at FinishUpgrade, so that
// nodes can be downgraded meanwhile. The data groups follow the system group. A standby and a fenced
// cluster raise nothing. The first levels wait for nobody: package groups raises every group to
// feature.Floor, and a new cluster is founded at the newest level.
//
// Not guaranteed: that all groups rise at the same moment, or that a FinishUpgrade which returns
// api.Unavailable has no effect.
//
// Concurrency: one goroutine runs Task. Everything else may be called from any goroutine.
package levels
