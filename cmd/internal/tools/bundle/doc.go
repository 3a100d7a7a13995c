// Package bundle writes a support bundle: one archive with the reports of all nodes of both sites.
//
// Guarantees: the archive lists its files, and each node or file that is missing with the reason.
// Credentials go only to the URLs that the caller has named. A few reports are in memory at a time.
//
// Not guaranteed: that the reports describe the same instant. The nodes remove secrets, not this
// package; see package support.
//
// Concurrency: each call of Write is independent.
package bundle
