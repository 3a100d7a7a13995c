// Command goamqpapp is the application of the suite stacks that uses go-amqp.
//
// Guarantees: it has the roles and the output that the package stacks describes.
//
// Not guaranteed: recovery. It exits at the first error.
//
// Concurrency: it handles one message at a time.
package main
