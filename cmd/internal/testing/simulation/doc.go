// Package simulation runs whole Understudy nodes, their clients and their operator in one process,
// in simulated time. Only tests use it.
//
// Guarantees: a node is started by node.Start, as in production, on a simulated network and disk.
// A seed chooses the schedule of faults and the clients' messages. A run fails if a check fails,
// if a node fails or panics, if a stopped node has a socket open, or if a goroutine is left. A
// failure prints the seed, the command that replays it, the schedule and the nodes' logs.
//
// Not guaranteed: an exact replay without the overlay that internal/replay describes. Without it,
// disks also take no time, no process pauses, and no clock drifts.
//
// Concurrency: one world runs at a time in a process. Only the goroutine of the scenario calls the
// methods of World, Site and Node, except for World.Errorf.
package simulation
