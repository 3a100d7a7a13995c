// Package brokertest runs a sidecar and a broker without Raft or a disk in simulated time, for the tests of the packages
// that carry an exact session. The protocols, the sessions and the state machine are the real ones. The tests with whole
// nodes are in cmd/internal/testing/sidecartest.
//
// Guarantees: a command is applied when it is submitted. A promoted site has exactly the entries that its primary has
// reported as replicated. A recovered panic fails the test.
//
// Not guaranteed: permissions, streams, tickets and synchronous replication.
//
// Concurrency: a Rig belongs to its test.
package brokertest
