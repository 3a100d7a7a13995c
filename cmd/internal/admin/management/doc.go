// Package management implements the admin API on one node: listings, rates, definitions, browsing
// and publishing messages, vhosts, policies and members. Package admin adds HTTP; package
// node owns the components that this package reads.
//
// Contacts has the reachability of the members, Health the verdict, and Placement the changes of
// members and replicas. None of them calls Cluster, which has the rest. Listings, objects, policies,
// messages, bridges and definitions stay in that one type, because one request may use all of them, as
// an import does, and they share its deadline, its failed reads and its audit principal (see For).
// Metrics and history use the same reads and counters; package rates keeps the samples. Encryption,
// connections and the audit log need no state here: they only merge the responses of the nodes. Users
// and permissions are in package accounts, and browser logins in package weblogin.
//
// Guarantees: a successful change has been applied, shows in this node's listings, and is in the
// audit log. Changes follow the same rules as those of an AMQP client, on every node. Data that
// only another node has is requested from that node, with a timeout of two seconds. A group without
// a replica here is read from one of its replicas; For and Err report when none answers.
//
// Not guaranteed: that a change which returned Unavailable is not applied later. A listing is not a
// snapshot: an object that exists throughout appears once, but one that is created or deleted
// meanwhile may be missing. A change through another node shows only once this node has applied it.
//
// Concurrency: everything may be called from any goroutine.
package management
