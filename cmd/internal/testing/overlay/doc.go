// Command overlay writes the overlay for "go test -overlay" that makes runs of internal/replay
// repeat exactly, and prints the path of that file. The overlay consists of the installed Go's own
// source files with the edits of edits.go, and the files of the directory additions.
//
// Guarantees: the installed files are not changed. If an edit does not fit the installed version
// of Go, the command names every such edit and writes nothing. A program that is not a test refuses
// to start if it was built with the overlay.
//
// Not guaranteed: that an edit which still fits a new version of Go still has its effect. This
// package's test checks that.
//
// Concurrency: several commands may write the same directory, because each file is replaced
// atomically.
package main
