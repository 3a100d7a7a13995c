// Package session connects the protocol endpoints to the state machine. It uses AMQP 1.0's richer
// model (credit, settlement, outcomes), onto which AMQP 0-9-1 is mapped.
//
// An endpoint attaches its connection to a session. Session's methods encode the client's commands
// into a buffer, and Flush submits them to the vhost's Raft group. The results arrive in order
// through Endpoint.Events.
//
// A client that names its session (Request) gets one that outlives its connections. The state
// machine stores it; this package parses the request and extracts deduplication ids from publishes.
// DESIGN.md describes the division of work.
//
// An Intake applies the size limit, the user-id rule and the alarms to the publishes of every
// protocol, before they become commands. During an alarm, the session limits all other additions to
// the state.
//
// In a fragmented vhost a session works with one fragment, and Do blocks until all fragments have a
// change of topology.
//
// Guarantees: a session's events arrive in log order. A Confirmed event means that the publish is
// on a majority's disks and applied. No event of an attachment follows Detached. Every command is
// checked against the user's permissions. A refusal closes the channel at the command's position in
// the log, so commands pipelined after it have no effect. After Reauthorize, no session remains
// that the registry does not allow, and each revoked consumer's endpoint has a refusal.
//
// Not guaranteed: that a command is applied. If the node loses its registration, the endpoint is
// closed instead.
//
// Concurrency: a Session's command methods belong to the connection's reading goroutine; Written
// and Content are safe from others. Events is called from the group's apply goroutine and must not
// block. DESIGN.md gives the order of the locks.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package session
