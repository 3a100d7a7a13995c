// Package admin serves a node's HTTP port: the API under /api with RabbitMQ's field names,
// pagination and status codes, the health routes, /metrics, and /debug/pprof for callers on the
// same host.
//
// Guarantees: every route under /api requires authentication, and request bodies are bounded. A
// cross-origin request from a browser changes nothing. A body is parsed as JSON whatever its
// content type. Every error has a JSON body with "error" and "reason". A login that cannot be
// verified yet gets 503 with Retry-After, never 401. A successful change has been applied, and
// shows in this node's listings.
//
// User tags authorize as in RabbitMQ. Administrators change users, the cluster, operator policies
// and vhost limits; policymakers also change policies. Callers without the administrator or
// monitoring tag see only vhosts in which they have permissions. Those permissions govern changes
// of queues, exchanges and bindings.
//
// The cost of a page of queues, unsorted or sorted by name, does not depend on the number of
// queues. An unpaginated list is streamed row by row, and the Raft groups keep applying entries
// meanwhile.
//
// Not guaranteed: that a listing is a consistent snapshot across vhosts, or across queues. A node's
// connections and statistics are missing while that node is unreachable.
//
// Concurrency: a Handler serves any number of requests; everything in Options must be safe for
// concurrent use.
package admin
