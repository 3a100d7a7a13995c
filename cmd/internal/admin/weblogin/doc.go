// Package weblogin keeps the browser logins of the web UI. They are held in memory, and shared
// between the nodes so that any node accepts a login's cookie.
//
// Guarantees: a login ends after eight hours, after an idle hour, at a logout on any node, and when
// its user's password or tags change, even if they are changed back. No node stores a cookie's secret;
// refresh tokens and directory passwords are encrypted with it. One request at a time renews a login's
// token. The number of logins is bounded, and a user who logs in very often displaces no other.
//
// Not guaranteed: that a login survives a restart of all nodes, or that a node which was
// unreachable at a logout learns of it before the next exchange, a minute later.
//
// Concurrency: everything may be called from any goroutine.
package weblogin
