// Package lineage names messages across restores and promotions.
//
// Guarantees: different messages get different names, also in two restores of one backup.
//
// Not guaranteed: that a name stays the same after more than one promotion.
//
// Concurrency: a Lineage is a value.
package lineage
