// Package reconfigure shows and changes the settings and log levels of running nodes, and keeps the cluster's rules.
//
// Guarantees: a reload first checks the files of all chosen nodes, and changes no node if one has
// an error or does not answer. No result has a secret. Only a change of the rules needs a quorum. A
// default never replaces the value of a rule.
//
// Not guaranteed: that all nodes change if a node fails, or its file is edited, between the check
// and the change. The error then names the nodes that have changed. If nodes set different values
// for a rule, each group has its leader's.
//
// Concurrency: a Service is safe from any goroutine.
package reconfigure
