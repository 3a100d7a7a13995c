// Package preflight finds the rows of the manual's "Before you upgrade" tables that concern a
// running cluster.
//
// Guarantees: Check sends only GET requests, and only to routes that all nodes' versions have. It
// reports every row of the tables for the cluster's feature level and all later ones. rows.txt is a
// copy of the tables, and a test fails if it differs from them or if a row has no rule.
//
// Not guaranteed: a verdict on scripts, proxies, files, or clients that have left nothing in the
// cluster. Such rows are undecided. A row that is clear may apply once clients declare more.
//
// Concurrency: calls of Check are independent.
package preflight
