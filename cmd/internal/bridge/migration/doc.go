// Package migration makes a vhost of this cluster and a vhost of RabbitMQ behave as one, while
// applications move between them. It also copies RabbitMQ's traffic for a trial.
//
// Each queue has a half at each broker. A publish is routed once, at the broker that receives it, and a
// Migration moves messages only from one half of a queue to the other. DESIGN.md has the reasons.
//
// Guarantees: a message leaves one half only after the other has confirmed it. Ending Run's context
// duplicates nothing while both brokers work. A trial consumes only from its own queue, and publishes
// nothing at RabbitMQ. The migration's own queues are bounded, and expire. It deletes only queues that
// it or an import has declared, and declares nothing that a broker has deleted since the last agreement.
//
// Not guaranteed: that a message in flight arrives once if a broker fails; any order between the two
// halves of a queue; that a subscription gets the other broker's publishes before the next survey.
//
// Concurrency: Run is called once. Moved and Obstacle may be called at any time.
package migration
