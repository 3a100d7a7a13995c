// Package haproxy tests a node behind Debian's HAProxy, with both versions of the PROXY protocol.
// Its tests have the build tag interop, and need root.
//
// Guarantees: all processes run in a network namespace that has only the loopback device, and end
// with the test.
//
// Not guaranteed: that other load balancers behave like HAProxy.
//
// Concurrency: the cases share one node, and run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package haproxy
