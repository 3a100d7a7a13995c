// Package mqtt runs ordinary MQTT programs against the built broker: Paho for Python and Java,
// MQTT.js in Node and on a page in Chromium, and Mosquitto's command-line clients.
//
// Guarantees: the libraries are pinned releases, and Mosquitto's clients are Debian's. The programs
// know only the broker's address.
//
// Not guaranteed: other versions of the libraries.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the package has only tests.
package mqtt
