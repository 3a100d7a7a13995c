// Package state is the sidecar's half of an exact session, as a state machine. Session.Step takes an event and the time,
// and returns what to do. amqp/sidecar/DESIGN.md has the states and the transitions.
//
// Guarantees: every accepted publish is stored, kept, or reported as discarded, and a discard ends the application's
// connection. No state waits for input that it has stopped. TestEveryStateKeepsTheLedgerAndCanGoOn searches all states.
//
// Not guaranteed: that anything happens without events. The caller sends a Tick about every second.
//
// Concurrency: a Session belongs to one goroutine at a time. It does no I/O, and reads no clock. Any number of sessions
// can use one Shared at once.
package state
