// Package vhostrestore restores one vhost from a backup into a running cluster, in place or under
// another name. It replays the backup on the caller's host, and sends the vhost through the admin
// API. DESIGN.md gives the reasons.
//
// Guarantees: the new vhost serves clients only once it is complete. No other vhost changes, except
// that the one in Plan.Replaces is deleted once the new one is complete at every standby. No shovel
// or federation link starts.
//
// Not guaranteed: that an interrupted restore removes its incomplete vhost. That a message which was
// passing between fragments at the restored moment is restored exactly once.
//
// Concurrency: any number of restores may run at once, each with its own directory.
package vhostrestore
