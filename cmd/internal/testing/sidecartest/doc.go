// Package sidecartest tests the sidecar with complete nodes, in simulated time. It contains only tests.
//
// Guarantees: a random program runs directly, and again through a sidecar whose connections are cut at every
// frame, or whose node is replaced. The application's transcripts and the final queues must be equal, apart from
// generated names, the grouping of confirms, and the order among consumers. "-args -programs N -seed S" runs more
// programs. A second program runs directly and through a sidecar under the faults of every party, and must not fare
// worse through the sidecar. Further tests cover each way in which a protected connection begins, waits and ends, and
// what a client sees at the limits of docs/limits.md.
//
// Not guaranteed: faults within a cluster of several nodes, which package simulation has.
//
// Concurrency: a site belongs to one test.
package sidecartest
