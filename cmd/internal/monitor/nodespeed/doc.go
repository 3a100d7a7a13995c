// Package nodespeed decides whether a node's disk, processor or network is slow, and whether the node should leave its
// leaderships and clients to other nodes. It uses the durations of the log's syncs, the lateness of a timer, and the
// round trips of pings.
//
// While a disk of the cluster seems slow, an idle node syncs a small file once a second instead. An idle
// standby always does that every few seconds.
//
// Guarantees: a part becomes slow, or recovers, only after 15 seconds of measurements that say so.
// A node is avoided only while it knows another node that serves clients and is not slow. So neither
// a single node nor the nodes on one shared disk are avoided. Under heavy traffic only the disk can become slow.
//
// Not guaranteed: that a slow disk is noticed while nothing is written to it. A node of a release
// that measures nothing never counts as faster.
//
// Concurrency: a Monitor is safe for concurrent use.
package nodespeed
