// Package differential runs the same random conversations against two brokers and compares
// everything that they send.
//
// A random seed generates a conversation: valid and invalid methods on two connections with two
// channels each, about a few queues and exchanges. After each step, both brokers are polled until
// they agree on replies, error texts, deliveries, returns, confirms and queue counts, and at the
// end on the remaining messages. A disagreement that outlasts Pair.Patience is a difference. Shrink
// minimizes its conversation.
//
// The tests add dialogues: short seeded conversations about further features, AMQP 1.0 among them,
// which are played with each broker separately and can therefore be recorded (dialogue_test.go).
// Series are dialogues with a fixed list of cases: requeues, disconnects and alarms (series_test.go).
// The tests also compare the brokers' Prometheus metrics after fixed traffic (metrics_test.go).
//
// Guarantees: the same random seed gives the same conversation, as long as the second broker gives
// the same replies. Any difference in the compared data is found, even one word of a reply.
// accepted.go lists the allowed differences.
//
// Not guaranteed: behaviour that depends on time, the order of deliveries from different queues on
// one channel (such a conversation is abandoned), and states that no conversation reaches.
//
// Concurrency: a Pair plays one conversation at a time. Pairs with separate vhosts may play at
// once.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package differential
