// Package api defines the JSON of the admin API, which the server writes and the subcommands read.
// Fields that RabbitMQ also has use its names.
//
// Guarantees: fields are added, but never renamed or given another meaning.
//
// Not guaranteed: that every field of RabbitMQ is present. A field that cannot be filled correctly
// is omitted.
//
// Concurrency: plain values.
package api
