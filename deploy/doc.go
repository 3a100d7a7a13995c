// Command deploy writes what a release consists of: archives, Debian and RPM packages and images for each processor, what they are
// made of (SBOM), and the checksums of all. `make release VERSION=0.2.0` runs it.
// macOS gets archives and SBOMs only.
//
// Guarantees: the program in all of them is the one that `go install` makes of the commit at that version, and its modules are those
// of go.sum. The same commit, version and Go release give the same bytes.
//
// Not guaranteed: that the tree's uncommitted changes are in it. The program has none; what packages have beside it is as it lies in the tree.
//
// Concurrency: one release at a time writes a folder.
package main
