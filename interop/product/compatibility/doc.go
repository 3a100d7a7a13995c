// Package compatibility runs the same client programs, HTTP requests, commands and selectors of
// metrics against the previous release and against this version: on a new cluster, and on one that
// the release has created, before and after the upgrade is finalized.
//
// Guarantees: every result that differs from the release's is listed in testdata/differences.txt
// with a reason, and every listed difference still occurs. The arguments that the programs try are
// read from the broker's source code, so a new one is tried without a change here.
//
// Not guaranteed: behaviour that needs several nodes, a standby, an alarm or RabbitMQ's
// configuration. The wording of errors is not compared, and results that only this version has,
// such as a new JSON field, are no differences.
//
// Concurrency: the comparisons run in parallel, each with its own node.
//
// Not a supported API: it has only tests.
package compatibility
