// Package certs builds TLS configurations from PEM files and reloads the files when they change, so
// that a renewed certificate needs no restart.
//
// Guarantees: a handshake uses the current files. If they are unreadable or do not match, the last
// valid files stay in use, and the error is logged once per change.
//
// Not guaranteed: that existing connections notice a change.
//
// Concurrency: safe for any number of handshakes.
package certs
