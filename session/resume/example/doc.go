// Command example publishes and processes orders with session/resume. Run it against a cluster, and
// kill nodes or break connections while it runs. It prints each connection event, and finally the
// numbers of orders published and processed.
//
//	go run ./session/resume/example -orders 10000 amqp://10.0.0.1 amqp://10.0.0.2 amqp://10.0.0.3
//
// Guarantees: the exit code is 0 if every order was processed once and in order, and 1 otherwise.
//
// Not guaranteed: that it ends if the cluster stays down; interrupt it.
//
// Concurrency: not applicable to a command.
package main
