// Package mosquitto runs random programs of several MQTT clients on the built broker and on
// Debian's Mosquitto, and compares the packets that the clients receive.
//
// Guarantees: a seed determines its program. Each program has its own vhost and its own Mosquitto
// process. Each step ends with round trips of all clients, and with the wills that are due, so a
// slow host changes no result. The comparison ignores only the differences that docs/mqtt.md
// declares.
//
// Not guaranteed: situations in which Mosquitto 2.0.11 departs from the standard. The generator
// names and avoids them, and the tests of cmd/internal/node cover them. The programs have no
// malformed packets, no permissions and no faults of the broker.
//
// Concurrency: programs run in parallel. One goroutine drives all clients of a program.
//
// Not a supported API: the package has only tests.
package mosquitto
