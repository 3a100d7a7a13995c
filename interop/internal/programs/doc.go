// Package programs runs client programs in other languages and checks their output. Every client
// family has the same programs:
//
//	basics          every part of the protocol, one line per step; see Basics and Basics10
//	failover COUNT  publishes and consumes while a node dies; see Failover and Failover10
//	session         uses a named session while nodes or a cluster die; see Session and TakeOver
//	hello, work, logs, rpc, confirms  RabbitMQ's tutorials 1 to 7; see Tutorials
//
// A program knows only AMQP_URL or, for several nodes, AMQP_URLS (comma-separated) and the balancer
// AMQP_BALANCED. With INTEROP_FRAMES=DIR every address is a balancer that logs the frames to that
// existing directory.
//
// Guarantees: unexpected output, such as a traceback, fails the test and is printed. No program
// outlives its test. An incomplete Install is never used.
//
// Not guaranteed: how fast a client reconnects, as long as it takes less than a minute.
//
// Concurrency: a Program belongs to one test. Several test processes may install the same client at
// once.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package programs
