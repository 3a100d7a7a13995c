package limits

// The limits that only delay work. They are never logged, and appear only in the status of the
// queue, vhost or move that they hold up.
var (
	NodeMoves = &Limit{
		Name: "moves of a node at once", Value: "2",
		Effect: "Further moves from or to the node wait.",
		Remedy: "They start when others end.",
	}
	ClusterMoves = &Limit{
		Name: "moves of a cluster at once", Value: "64",
		Effect: "Further moves wait.",
		Remedy: "They start when others end.",
	}
	DeadLetterWork = &Limit{
		Name: "work to route a dead letter, or size of its history", Value: "2,500,000 steps, or 4 MiB",
		Effect: "Dead letters stay in the queue and are tried again.",
		Remedy: "Simplify the bindings of the dead-letter exchange, or purge the queue. The problem work-limit has the cause.",
	}
	DeadLetterBacklog = &Limit{
		Name: "backlog that dead letters may join during an alarm", Value: "10,000 messages",
		Effect: "Expired and excess messages stay in the queue. No expired message is delivered.",
		Remedy: "Consume or purge the dead-letter queues, or give the nodes more memory or disk space.",
	}
	VhostShare = &Limit{
		Name: "work by which a vhost may exceed its share", Value: "2,000,000 steps",
		Effect: "The vhost's commands wait for their turn. None is lost.",
		Remedy: "Route each message to fewer queues, simplify selectors, or send fewer commands.",
	}
	Teardown = &Limit{
		Name: "work to close a channel or connection, commit settlements, purge or delete, or handle a node failure", Value: "2,500,000 steps",
		Effect: "The vhost's commands and deliveries wait.",
		Remedy: "They continue when that work is done.",
	}
)

// ReasonIf returns the limit's explanation for an object's status if the limit is holding the
// object up, and "" otherwise.
func (l *Limit) ReasonIf(waits bool) string {
	if !waits {
		return ""
	}
	return l.Reason()
}
