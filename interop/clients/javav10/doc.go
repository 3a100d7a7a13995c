// Package javav10 runs programs with Java's clients of AMQP 1.0, as anybody would write them, against the built broker: RabbitMQ's own,
// Qpid's protonj2, on which that is built, and Qpid JMS.
//
// Guarantees: all are pinned releases from Maven's central repository (programs/pom.xml). The programs know of the broker only its
// addresses.
//
// Not guaranteed: anything about other versions of them or of Java (17 or later).
//
// Concurrency: every program is a process; a test talks to its own.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package javav10
