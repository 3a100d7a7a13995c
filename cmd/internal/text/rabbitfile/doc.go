// Package rabbitfile reads RabbitMQ's configuration: rabbitmq.conf and conf.d, advanced.config and
// the classic rabbitmq.config, enabled_plugins, rabbitmq-env.conf, the RABBITMQ_ variables, the
// Erlang arguments in them, and the Erlang cookie. It returns everything as keys of rabbitmq.conf,
// also the variables of Bitnami's image.
//
// Guarantees: files and variables override each other as in RabbitMQ 4.2. Line ends, a byte order
// mark, quotes and comments do not change the result. An error names the file and line, or the
// variable, and quotes no value. Nothing is executed. interop/rabbitmq/cuttlefish compares the
// syntax with RabbitMQ's parser.
//
// Not guaranteed: that a key exists or that its value is valid. Package rabbitkeys checks both.
//
// Concurrency: Read may be called from any goroutine.
package rabbitfile
