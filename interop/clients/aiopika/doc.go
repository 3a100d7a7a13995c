// Package aiopika runs ordinary programs with the asynchronous Python client aio-pika against the
// built broker.
//
// Guarantees: aio-pika is the pinned release from the Python package index, in a virtual
// environment that the test creates.
//
// Not guaranteed: other versions of the library or of Python.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package aiopika
