// Package restoreplan turns a vhost of a backup into the items of a restore. The state machine fills a Plan,
// which then reads the messages' contents from a Store, and emits the items.
//
// Guarantees: policies precede exchanges and queues, and those precede bindings and messages. Messages keep
// their order within each queue and priority. The encoding of an Item is part of the log's format.
//
// Not guaranteed: that a decoded item is valid. The state machine checks it like a client's command.
//
// Concurrency: none. A Plan belongs to one goroutine at a time.
package restoreplan
