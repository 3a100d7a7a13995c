// Package harness runs Understudy nodes as processes and injects faults: kill -9, SIGSTOP,
// restarts, a cut or slow network and, for Cuttable nodes, power cuts.
//
// Guarantees: the binary is built once per test process. Nodes keep their loopback ports across
// restarts. Unless Options.Direct is set, traffic between two nodes passes through a proxy for each
// direction, which can cut or delay it. All processes end with the test, even if the test process
// is killed. A failed test prints the end of each node's log and keeps the files.
//
// Not guaranteed: that a cut loses packets. As with TCP, the bytes are delayed until the cut heals.
//
// Concurrency: a Cluster belongs to one test, but its methods may be called from several
// goroutines.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package harness
