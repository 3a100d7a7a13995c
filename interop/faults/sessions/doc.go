// Package sessions tests named sessions, with raw frames and with session/resume, on three nodes
// whose connections are cut, replaced and killed.
//
// Guarantees: a conversation's trace contains what the application sees and nothing about
// connections, so the trace must be the same wherever the conversation was cut. Every wait is
// bounded.
//
// Not guaranteed: that a cut hits the same byte twice, because the broker batches its replies.
//
// Concurrency: a conversation belongs to one goroutine; many run at once on one cluster.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package sessions
