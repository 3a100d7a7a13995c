// Package ctl stands in for RabbitMQ's programs, such as rabbitmqctl and rabbitmq-server. It is a
// client of the admin API, so validation, permissions and the audit log are those of that API.
//
// Guarantees: a command has the arguments, standard output and exit code that it has in RabbitMQ
// 4.2, as testdata/rabbitmq.txt records them. A command that cannot be carried out here is refused
// with the alternative. A command for another node is never run on this one.
//
// Not guaranteed: the wording on standard error; the order of rows; facts about Erlang, which are
// omitted from reports and empty in listings.
//
// Concurrency: each call of Run is independent. Server changes the environment of the process.
package ctl
