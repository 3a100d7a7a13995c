// Package nodespeed decides whether a node's disk, processor or network is slow, and whether the node should leave its
// leaderships and clients to other nodes. It uses the durations of the log's syncs, the lateness of a timer, and the
// round trips of pings.
//
// While a disk of the cluster seems slow, an idle node syncs a small file once a second instead. An idle
// standby always does that every few seconds.
//
// Guarantees: a part becomes slow, or recovers, only after 15 seconds of measurements that say so.
// A node is avoided only while it knows another node that serves clients and is not slow. So neither
// a single node nor the nodes on one shared disk are avoided. Nor is a node whose peers lose packets too.
// Under heavy traffic the network cannot become slow, and the processor only if the process gets little of it.
//
// Not guaranteed: that a slow disk is noticed while nothing is written to it. A node that
// has measured nothing never counts as faster. If all links are equally narrow, the leader's counts as slow, because
// only that one is full.
//
// Concurrency: a Monitor is safe for concurrent use.
package nodespeed
