// Package proton runs ordinary programs with two Python clients for AMQP 1.0, Qpid Proton and
// RabbitMQ's, against the built broker.
//
// Guarantees: both are pinned releases from the Python package index, which compile Proton's C
// library, in virtual environments that the test creates. The programs know only the broker's
// addresses.
//
// Not guaranteed: other versions of the libraries or of Python.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package proton
