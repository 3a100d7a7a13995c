// Package entrances lists, for tests, the ways in which a user reaches a vhost and the ways in
// which a user logs in.
//
// Guarantees: package tidy fails if the code has an entrance or a login method that is not listed
// here. The tests of permissions and of the work limit call Require, and so fail until they
// exercise it.
//
// Not guaranteed: that an entrance is found which neither attaches a session nor uses one of the
// calls that tidy looks for.
//
// Concurrency: the lists are never changed.
package entrances
