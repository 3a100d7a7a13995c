// Package php runs ordinary programs with php-amqplib against the built broker.
//
// Guarantees: the library is Debian's package php-amqplib. The programs know only the broker's
// addresses.
//
// Not guaranteed: other versions of the library or of PHP.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package php
