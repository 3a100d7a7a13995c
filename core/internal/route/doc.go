// Package route is a vhost's routing table. It maps an exchange and routing keys or headers to the
// queues that get a message. The table is derived: the state machine owns the exchanges and
// bindings, and rebuilds the table when it loads. The package also reads the fields by which a message is routed.
//
// Guarantees: Route and RouteAll return each queue once, in ascending order of id, whatever the
// number and order of its bindings. Cycles of exchange-to-exchange bindings terminate. A repeated
// route allocates nothing. The cache's memory is limited, and so is the work of topic matching,
// whatever the patterns.
//
// Not guaranteed: that a Dest's queue exists. The caller unbinds a queue before deleting it.
//
// Concurrency: none. A Router belongs to the apply goroutine; Route also modifies it.
package route
