// Package framestest turns words into frames and back, for the tests of the sidecar's parts.
//
// A word is [CHANNEL:]NAME[SIZE], such as 2:begin8. The channel is 1 by default, and 0 for the connection's own frames.
//
// Guarantees: Describe shows every frame, and every field of the exact resume that is not zero.
//
// Not guaranteed: that a word is known. Encode panics at any other.
//
// Concurrency: all functions are safe from any goroutine.
package framestest
