// Package simulation runs whole Understudy nodes, their clients and their operator in one process,
// in simulated time. Only tests use it.
//
// Guarantees: a node is started by node.Start, as in production, on a simulated network and disk.
// A seed chooses the schedule of faults and the clients' messages. A run fails if a check fails,
// if a node fails or panics, if a stopped node has a socket open, or if a goroutine is left. A
// failure prints the seed, the command that replays it, the schedule and the nodes' logs.
//
// Not guaranteed: an exact replay, because the Go scheduler and the nodes' own random choices are
// not seeded. Disks take no time, and all hosts share one monotonic clock.
//
// Concurrency: one world runs at a time in a process. Only the goroutine of the scenario calls the
// methods of World, Site and Node, except for World.Errorf.
package simulation
