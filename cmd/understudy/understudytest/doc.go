// Package understudytest runs Understudy brokers inside a Go test. It is a supported API.
//
//	b := understudytest.Start(t)
//	conn, err := amqp.Dial(b.URL())
//
// [StartPair] starts two sites behind a sidecar, for tests of failovers.
//
// Guarantees: a broker is the real one, with its data in a temporary directory and its ports on
// loopback. The user guest, with the password guest, is an administrator. When the test ends the
// brokers stop and leave no goroutine behind. Errors fail the test.
//
// Not guaranteed: the speed of a tuned process. Stop is orderly and does not simulate a crash.
//
// Concurrency: tests with brokers may run in parallel. Call Stop, Restart and a Pair's faults from the
// test's own goroutine.
package understudytest
