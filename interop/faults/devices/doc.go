// Package devices runs MQTT clients, written with Paho for Python, while nodes are killed and a
// standby takes over by itself.
//
// Guarantees: the library is a pinned release. The clients know only the nodes' addresses,
// subscribe once, and leave every retransmission to the library.
//
// Not guaranteed: time bounds and partitions, which cmd/internal/testing/simulation checks.
//
// Concurrency: the test runs its own processes.
//
// Not a supported API: the package has only tests.
package devices
