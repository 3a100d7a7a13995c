// Package javav10 runs ordinary programs with the Java clients for AMQP 1.0 against the built
// broker: RabbitMQ's own, Qpid's protonj2, on which that is built, and Qpid JMS.
//
// Guarantees: all are pinned releases from Maven's central repository (programs/pom.xml). The
// programs know only the broker's addresses.
//
// Not guaranteed: other versions of the libraries or of Java (17 or later).
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package javav10
