// Command rabbitmqapp is the application of the suite stacks that uses RabbitMQ's AMQP 1.0 client for Go.
//
// Guarantees: it has the roles and the output that the package stacks describes.
//
// Not guaranteed: more recovery than the library's own. It exits when that gives up.
//
// Concurrency: it handles one message at a time.
package main
