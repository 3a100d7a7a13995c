// Package tools tests the broker with users of RabbitMQ's HTTP API: both versions of rabbitmqadmin,
// rabbit-hole (the Terraform provider's client), PerfTest, the Nagios plugins, the Zabbix
// templates, the fields that Flower, KEDA and exporters read, RabbitMQ's dashboards, and
// definitions. It also runs package cases against RabbitMQ.
//
// Guarantees: the same checks run against a RabbitMQ that the tests start, so they expect
// RabbitMQ's behaviour.
//
// Not guaranteed: versions other than the pinned and installed ones.
//
// Concurrency: the tests run one after the other, and each broker is a process.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package tools
