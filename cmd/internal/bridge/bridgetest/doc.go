// Package bridgetest has the tests of bridges that need a node. If they were in package bridge,
// every package between bridge and node would be compiled and linted a second time.
//
// Guarantees: none; the package has only tests.
//
// Not guaranteed: anything about other brokers, which interop/rabbitmq/bridges tests.
//
// Concurrency: each test starts its own node.
package bridgetest
