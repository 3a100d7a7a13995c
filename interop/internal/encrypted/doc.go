// Package encrypted gives black-box tests key files, and a view of encrypted data directories.
//
// Guarantees: it knows only the key file's format and the header of an encrypted file. It
// decrypts nothing.
//
// Not guaranteed: a consistent view of a running node's files.
//
// Concurrency: Keys belong to one goroutine.
package encrypted
