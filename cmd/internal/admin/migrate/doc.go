// Package migrate moves a running RabbitMQ's workload to this broker. Check reports blockers and
// differences, and Follow moves the messages. MoveBridge moves a shovel or a federation upstream.
// CheckReturn and DelayedReturn prepare the way back. Agree completes an import, and a node repeats
// the check during a migration with Examine.
//
// Guarantees: Check sends only GET requests, so it changes nothing. It validates definitions with
// the same code as the import. Follow with Finish returns nil only after RabbitMQ has reported that
// every queue of every vhost is empty and that no client is connected. Report.Try uses the login
// code of a node, and puts no token or password into the report.
//
// Not guaranteed: that Check finds every blocker. It cannot see a client that is not connected at
// the time. RabbitMQ may refuse an export if a policy has an invalid value for a key that this broker ignores.
//
// Concurrency: a Follow is run once, by one goroutine.
package migrate
