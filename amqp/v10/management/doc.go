// Package management reads what clients of AMQP 1.0 ask of the node /management, in the words of RabbitMQ's client
// libraries: requests like HTTP's that make, look at and delete queues, exchanges and bindings.
//
// A request becomes a Step: one command for a channel of its own, and what its reply means.
//
// Guarantees: rights and limits are judged where they are for everybody, by the command. A refusal ends nothing but the
// request, and says in words what is wrong.
//
// Not guaranteed: that a queue or binding that was told of is still there.
//
// Concurrency: everything is a pure function of its arguments, but for what Look answers.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package management
