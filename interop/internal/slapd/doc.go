// Package slapd runs Debian's OpenLDAP server for black-box tests.
//
// Guarantees: the server has its own files, listens on loopback only, and ends with its test. Only
// the bind account can read its entries.
//
// Not guaranteed: that changes survive a power loss.
//
// Concurrency: a Server belongs to the goroutine of its test.
package slapd
