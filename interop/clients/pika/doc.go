// Package pika runs ordinary programs with the pika client for Python against the built broker:
// RabbitMQ's tutorials, one conversation through every part of the protocol, and one that loses its
// node.
//
// Guarantees: pika is the pinned release from the Python package index, in a virtual environment
// that the test creates. The programs know only the broker's addresses.
//
// Not guaranteed: versions of pika that no test pins; other versions of Python.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package pika
