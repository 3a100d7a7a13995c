// Package timeline answers "where is my message?". It replays a Raft group's log into a scratch
// state machine, and observes the matching messages. DESIGN.md has the reasons.
//
// Guarantees: a search changes no state. Its result names the time that was searched, and every
// part that was not. A node runs one replay at a time, and a long one on at most half a core.
//
// Not guaranteed: that a client received a confirm or a delivery, because the log has only the
// broker's decisions.
//
// Concurrency: a Service is safe from any goroutine. A Spool belongs to one.
package timeline
