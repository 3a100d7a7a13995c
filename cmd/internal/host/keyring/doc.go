// Package keyring reads a node's master keys from a file or a command, and wraps its data keys with
// them.
//
// Guarantees: no error contains a key, or a line that was meant to be one. Every failure to get or
// to use a master key is an Error. A ring never loses a data key.
//
// Not guaranteed: that keys are wiped from memory.
//
// Concurrency: all values are immutable.
package keyring
