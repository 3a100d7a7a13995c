// Package golden pins formats: what lies in data folders and goes over wires between versions. Tests print samples of a format as
// lines, each with the format's number, and Check compares them with a file.
//
// Guarantees: a line that is in a file stays, also when the file is written anew (-golden): what was written like that is to be read for
// ever, so that a changed format takes a new number and new lines. That nobody takes a line out by hand is for interop/upgrade to see,
// which compares the files with those of each release.
//
// Not guaranteed: that a sample has all that a format can say; whoever prints it sees to that.
//
// Concurrency: one test per file.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package golden
