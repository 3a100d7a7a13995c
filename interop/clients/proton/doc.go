// Package proton runs programs with Python's clients of AMQP 1.0, Qpid Proton and RabbitMQ's own, which is built on that, as anybody would
// write them, against the built broker.
//
// Guarantees: both are pinned releases from the Python package index, which compile Proton's C library, in virtual environments that
// the test makes. The programs know of the broker only its addresses.
//
// Not guaranteed: anything about other versions of them or of Python.
//
// Concurrency: every program is a process; a test talks to its own.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package proton
