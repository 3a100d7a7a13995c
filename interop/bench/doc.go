// Package bench measures the broker's cost per message: throughput, latency, CPU, syncs, system
// calls and allocations, on one node and on three, with amqp091-go and with plain sockets. It
// also compares MQTT with RabbitMQ and Mosquitto.
//
// Guarantees: every message of a load is persistent, confirmed, consumed and acknowledged. A wrong
// order or body size fails the measurement. The everyday workloads (shapes) use no confirms.
//
// Not guaranteed: that figures from different hosts or times are comparable. Only a run with
// -measure asserts a figure.
//
// Concurrency: measurements run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package bench
