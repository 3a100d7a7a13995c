// Package sidecar tests the sidecar's process at full size.
//
// Guarantees: 3,000 connections keep their exclusive queues and deliveries through a black hole of four
// seconds on a busy host. Under large messages, also many at once on one connection, and under consumers
// that do not read, the process stays within the memory that the manual gives.
//
// Not guaranteed: the length of the pause.
//
// Concurrency: the tests run one at a time. The black hole has its own network namespace, which needs root.
//
// Not a supported API: it has only tests.
package sidecar
