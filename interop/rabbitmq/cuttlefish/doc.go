// Package cuttlefish compares the reading of rabbitmq.conf with RabbitMQ's own parser, which runs
// without a broker. Run it with make interop CLIENT=cuttlefish.
//
// Guarantees: a random file that RabbitMQ 4.2.5 accepts gives a node the same value. The recorded
// terms, with which the tests of package rabbitkeys check every key and kind of value, are the
// parser's.
//
// Not guaranteed: the deliberate differences, which the files avoid: double quotes around a value,
// carriage returns within one, and spaces at the end of a file. Not a supported API.
//
// Concurrency: the package has only tests.
package cuttlefish
