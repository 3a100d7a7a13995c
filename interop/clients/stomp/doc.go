// Package stomp runs ordinary STOMP programs against the built broker: stomp.py, Spring's broker
// relay, and STOMP.js on a page in Chromium.
//
// Guarantees: the libraries are pinned releases. The programs know only the broker's address.
//
// Not guaranteed: other versions of the libraries.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package stomp
