// Command rabbitmq runs the client scenarios that interop/internal/programs specifies, with RabbitMQ's Go
// client for AMQP 1.0.
//
// Guarantees: the client is the pinned release, used as its examples show.
//
// Not guaranteed: anything about other versions of it.
//
// Concurrency: one process is one program.
package main
