// Package bench measures the throughput and latency of an AMQP 0-9-1 broker, for `understudy
// bench`.
//
// Guarantees: it uses only queues that it has declared under new names. They are deleted
// afterwards, or expire if the process is killed.
//
// Not guaranteed: that the settings are valid. The caller checks them.
//
// Concurrency: Run starts a publisher and a consumer for each queue, and waits for them to end.
package bench
