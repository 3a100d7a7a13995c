// Package stomptest is a STOMP client for tests. It shares no code with the broker's endpoint, and
// can send any bytes.
//
// Guarantees: a malformed frame from the broker is an error. A client starts no goroutine.
//
// Not guaranteed: heartbeats, deadlines, and the unescaped headers of STOMP 1.0.
//
// Concurrency: one goroutine may read while another writes.
package stomptest
