// Package java runs ordinary programs with RabbitMQ's client for Java and with Spring AMQP's
// listener container against the built broker.
//
// Guarantees: both are pinned releases from Maven's central repository (programs/pom.xml and
// older.xml). The programs know only the broker's addresses.
//
// Not guaranteed: other versions of the libraries or of Java (17 or later).
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package java
