package config

import (
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func (c *Config) bindQuorum(f *pflag.FlagSet) {
	f.Int64Var(&c.QuorumDeliveryLimit, "quorum-delivery-limit", c.QuorumDeliveryLimit,
		"delivery limit of a quorum queue unless its arguments or policies set one (-1: none, as in RabbitMQ 3)")
	f.BoolVar(&c.QuorumNackCounts, "quorum-nack-counts", c.QuorumNackCounts,
		"count a nack with requeue as a failed delivery in quorum queues, as RabbitMQ did up to 4.2")
	f.BoolVar(&c.QuorumRequeueToBack, "quorum-requeue-to-back", c.QuorumRequeueToBack,
		"requeue to the back of a quorum queue that has no delivery limit, as RabbitMQ did from 3.10 to 4.2")
	f.BoolVar(&c.QuorumTimeoutReleases, "quorum-timeout-releases", c.QuorumTimeoutReleases,
		"leave the channel or link open when a quorum queue's consumer times out, as RabbitMQ 4.3 does")
	f.BoolVar(&c.QuorumRelaxedChecks, "quorum-relaxed-checks", c.QuorumRelaxedChecks,
		"let applications declare an existing quorum queue as a classic one, as RabbitMQ's relaxed_checks_on_redeclaration does")
	f.IntVar(&c.DefaultConsumerPrefetch, "default-consumer-prefetch", c.DefaultConsumerPrefetch,
		"prefetch count of the AMQP 0-9-1 and STOMP consumers that set none (0: no limit)")
}

// QuorumRules returns the rules for requeued messages in quorum queues. They are zero by default.
func (c Config) QuorumRules() entry.QuorumRules {
	rules := entry.QuorumRules{
		NackCounts: c.QuorumNackCounts, RequeueToBack: c.QuorumRequeueToBack, TimeoutReleases: c.QuorumTimeoutReleases,
	}
	if c.QuorumDeliveryLimit != core.DefaultDeliveryLimit {
		rules.HasLimit = true
		rules.Limit = c.QuorumDeliveryLimit
	}
	return rules
}
