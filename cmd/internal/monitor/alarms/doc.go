// Package alarms raises a node's memory and disk alarms, shares them through the system group, and
// blocks publishers. Package alarm has the gauges and the thresholds.
//
// Guarantees: a node's own alarm blocks all of its publishers. The alarms of other nodes block the
// publishers of a vhost only if the voters that run without an alarm are no majority of one of its
// groups.
//
// Not guaranteed: that a shortage is noticed between two evaluations, which are half a second
// apart. Limits that Edit has changed are not stored.
//
// Concurrency: everything may be called from any goroutine.
package alarms
