// Package atresttest watches the writes below an atrest.FS. It is for tests.
//
// Guarantees: a Ledger reports every attempt to write different bytes at one offset under one
// file key, also if the write fails or a crash discards it.
//
// Not guaranteed: bounded memory. A Ledger keeps all ciphertext.
//
// Concurrency: a Ledger is safe from any goroutine.
package atresttest
