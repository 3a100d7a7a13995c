// Package sidecar hides Understudy's failovers from applications that use AMQP 0-9-1 or 1.0. It keeps
// the application's connection open, and resumes its session at any node of the active site. The command
// "understudy sidecar" runs it for programs in any language. A Go program can pass [Sidecar.Dial] to
// amqp091-go, or its result to go-amqp, instead.
//
// Guarantees: apart from a pause, the application sees a conversation that it could have had with one broker
// that never failed. If that is impossible, the connection is closed with reply code 320 and the reason. The
// sidecar confirms nothing by itself, and stores nothing on disk. Bad input closes only its own connection.
//
// Not guaranteed: protection of other protocols, of other brokers, and of the further cases in
// docs/sidecar.md. Such connections are forwarded unchanged, logged and counted.
//
// Concurrency: a Sidecar is safe from any goroutine.
package sidecar
