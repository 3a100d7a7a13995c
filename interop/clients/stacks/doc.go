// Package stacks takes ordinary applications through restarts, kills, switchovers and the loss of a
// site, and prints a table of what they notice. Each is written as in the tutorials of its library
// or framework, with default settings.
//
// A stack's program gets its role as an argument, and the broker in AMQP_URL. A publisher sends each
// line of its input to the queue "jobs", where a worker prints "@done LINE". A caller sends it to
// the queue "calls", where a server returns it. Publishers and callers answer each line with
// "@ok LINE", "@failed REASON" or "@timeout". Other output is kept for the log of a failed test.
// With PER_MESSAGE in its environment, a publisher opens and closes a connection for each line.
//
// Guarantees: in a planned fault, every job that was sent without an error is done, and none is done
// twice. A stack that recovers from a kill also recovers from a planned fault, and without a crash if
// it had none in the kill. Behind sidecars, a stack notices no fault, except that the promotion of an
// asynchronous standby can repeat jobs.
//
// Not guaranteed: the other counts, which depend on the moment of the fault, and the last jobs of a
// publisher that never reads the broker's close.
//
// Concurrency: each fault has new clusters and processes, and all stacks meet it together.
//
// Not a supported API: it has only tests.
package stacks
