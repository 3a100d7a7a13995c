// Package mqtttest is an MQTT client for tests that control every packet. It shares no code with the
// broker's codec.
//
// Guarantees: it sends only what the test says, even acknowledgements. Every read has a deadline,
// and the connection is closed when the test ends. A reason code, or a property of a DISCONNECT, that
// the standard does not allow in its packet fails the test.
//
// Not guaranteed: that it survives a malformed packet from the broker.
//
// Concurrency: a Client belongs to the test's goroutine.
package mqtttest
