// Package damage damages the files of real processes under load, and checks that the cluster repairs them.
//
// Guarantees: no confirmed message is lost, and afterwards each node delivers the whole backlog without
// finding any damage.
//
// Not guaranteed: every combination of a file and a fault. The tests of the package scrub have those.
//
// Concurrency: the plain and the encrypted cluster run in parallel.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package damage
