// Package topic matches MQTT's topics and filters, and maps them to AMQP's routing keys.
//
// Guarantees: a Filter matches by the rules of the MQTT standard, in which only a slash separates
// levels. All functions are pure. The state machine uses them, so a change of a result needs a new
// feature level.
//
// Not guaranteed: that a topic or filter is valid, or that two topics have different keys.
//
// Concurrency: the package has no state.
package topic
