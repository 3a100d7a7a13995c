// Package offline works on data directories without a running node. It decodes and replays the log,
// computes past fingerprints, tests a restore, and prepares a former primary's node to rejoin.
//
// Guarantees: only Rejoin changes a node's data. It keeps the old directory under another name, and
// can be run again after an interruption.
//
// Not guaranteed: that the last entries of a log were committed.
//
// Concurrency: one call at a time for each data directory.
package offline
