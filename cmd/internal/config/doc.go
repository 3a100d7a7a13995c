// Package config loads, parses and validates a node's settings.
//
// Guarantees: flags override the environment (UNDERSTUDY_*), which overrides the YAML file, which
// overrides RabbitMQ's configuration (rabbitmq.go) and the defaults. The first three take the same
// forms, which depend only on the setting's kind (kinds.go). Passwords, names and paths are kept
// verbatim, and an empty value never means 0. An unknown key in the file is an error. An error
// names the setting, its file and line or its variable, and the expected form; it never quotes a
// parser. Validate lists all faults at once. The output of YAML with secrets loads as the same
// settings.
//
// Not guaranteed: that an address can be bound or that a certificate matches its key. The node
// checks both when it starts.
//
// Concurrency: a Config is a value, and does not change after Load. A reload (Live) makes a new
// one.
package config
