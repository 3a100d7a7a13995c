// Package golden pins the formats of data directories and of traffic between versions. A test
// prints samples as lines, each with its format's number, and Check compares them with a file.
//
// Guarantees: no line is removed from a file, even when -golden rewrites it. A released format must
// stay readable, so a changed format needs a new number and new lines. interop/upgrade detects
// lines removed by hand, by comparing the files with those of each release.
//
// Not guaranteed: that a sample covers its whole format; the test must ensure that.
//
// Concurrency: one test per file.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package golden
