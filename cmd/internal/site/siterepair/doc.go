// Package siterepair fetches the messages that no replica of a cluster can read from its primary or its standby.
//
// A standby calls its primary. A primary cannot call back, so a heartbeat tells its standbys to collect its requests.
//
// Guarantees: only sites of one history exchange messages, and a primary takes them only from a standby that may fence it.
//
// Not guaranteed: the repair of anything but messages. A consumer does not wait for the other site.
//
// Concurrency: a Service is safe from any goroutine.
package siterepair
