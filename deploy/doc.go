// Command deploy builds a release: archives, Debian and RPM packages, container images and SBOMs
// for each architecture, and their checksums. macOS gets only archives and SBOMs. `make release
// VERSION=0.8.0` runs it.
//
// Guarantees: every artifact holds the binary that `go install` builds from the commit at that
// version, with the modules in go.sum. The same commit, version and Go release give the same bytes.
//
// Not guaranteed: that the release matches the working tree. The binary has no uncommitted changes,
// but the packages' other files come from the working tree. The switching image has Debian's
// current packages, so its bytes change when Debian updates one of them.
//
// Concurrency: only one run at a time may write to an output directory.
package main
