// Package bridgetest has the tests of bridges that need a node. Beside the bridge's own tests, they
// would have every package between the two compiled and linted a second time.
//
// Guarantees: none; the package has only tests.
//
// Not guaranteed: anything about other brokers, which interop/rabbitmq/bridges tests.
//
// Concurrency: each test starts its own node.
package bridgetest
