// Package startup decides what a starting node is: a member of the cluster in its directory, a new member of an existing
// one, or the beginning of a primary or a standby. Decide does so for every way of configuring a cluster, from the node's
// settings, its directory and the answers of other nodes. Package node asks the questions, and carries out the plan.
// DESIGN.md has the routes and the model.
//
// Guarantees: a node begins no cluster while its directory or an answer shows that its site has one, and no primary while its
// settings, its directory or an answer show that the data is at another site. Of the nodes with the same settings, all that
// begin a cluster begin the same one. Decide repeats no question, so the questions end.
//
// Not guaranteed: that a cluster or a site is noticed which no setting names and which does not call, or which stays unreachable.
//
// Concurrency: the package has no state, and uses no clock and no I/O.
package startup
