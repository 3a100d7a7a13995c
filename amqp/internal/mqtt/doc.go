// Package mqtt serves MQTT 3.1, 3.1.1 and 5.0 as an endpoint.Protocol. It maps packets to the
// commands of a subscriber session, and topics and properties to AMQP's as RabbitMQ does. DESIGN.md
// has the reasons.
//
// Guarantees: PUBACK, PUBREC, PUBREL, PUBCOMP and SUBACK are sent only after their step is
// replicated. A resumed session gets its unacknowledged deliveries again, in order and with their
// packet ids, on any node. A delivery that can have been sent before has DUP. A packet's size is
// checked before the packet is buffered. A SUBACK precedes the retained messages of its filters.
//
// Not guaranteed: the order between a QoS 0 subscription's messages and those of other
// subscriptions; that a first attempt has no DUP, if a crash has lost the previous connection's report.
//
// Concurrency: the receiver belongs to the connection's reading goroutine and the sender to its
// writing one. They share a connection, whose mutex guards the packets that await a reply.
package mqtt
