package core

import "fmt"

// bounds limits the objects of a vhost, session or channel, so that one client's loop cannot
// exhaust the memory. They are fixed per feature level, because all replicas must agree on a
// refusal.
type bounds struct {
	queues           int // per vhost
	exchanges        int // per vhost
	bindings         int // per vhost
	consumers        int // per channel
	inFlight         int // deliveries of a named session, before further ones pause
	sessionConsumers int // per named session
	transacted       int // uncommitted publishes and settled deliveries, per session
	copies           int // keys in the CC and BCC headers of a message
	windowIDs        int // minimum of deduplication ids that a session keeps, if the group has room
	groupIDs         int // deduplication ids per group; about 60 bytes each
	exchangeKeys     int // keys of deduplicating exchanges, per vhost; about 250 bytes each
	retained         int // retained messages per vhost; about 300 bytes each
	numbering        int // publishers with sequence numbers, per group; 700 bytes to 17 KB each
	tombstones       int // of deleted vhosts, in the system group
	clears           int // purged messages, and queues of deleted vhosts, that one entry frees
	// dues limits the timers and expiries that one entry processes. The rest stay due.
	dues   int
	unread int // expiry and overflow pause while this many dead letters of a vhost wait to be read
	trims  int // older messages that one command drops from a queue for a new length limit
	// cascades limits how many of its own dead letters one command may dead-letter again; further ones
	// are dropped. Otherwise queues that all overflow into each other would never finish.
	cascades int
	traced   int // traced messages per group; about 300 bytes each
	pile     int // messages that may wait at the destinations of a dead letter before a memory alarm pauses its queue
	// unpacked is the number of annotations, and of delayed messages, that a vhost keeps as objects. It has
	// no effect on the replicated state.
	unpacked int
}

var ourBounds = bounds{
	queues:           500_000,
	exchanges:        500_000,
	bindings:         500_000,
	consumers:        10_000,
	copies:           1_000,
	windowIDs:        20_000,
	groupIDs:         2_000_000,
	exchangeKeys:     1_000_000,
	retained:         1_000_000,
	numbering:        100_000,
	tombstones:       1 << 14,
	clears:           2_000,
	dues:             5_000,
	unread:           10_000,
	trims:            1_000,
	cascades:         1 << 14,
	traced:           100_000,
	inFlight:         200_000,
	sessionConsumers: 20_000,
	transacted:       100_000,
	pile:             10_000,
	unpacked:         256,
}

// The error texts match RabbitMQ's for the limits that it also has.

func (v *vhost) checkQueues(cx *context, name string) (Code, string) {
	if v.queues.len() < cx.bounds.queues {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached",
		name, v.Name, cx.bounds.queues)
}

func (v *vhost) checkExchanges(cx *context, name string) (Code, string) {
	if len(v.exchanges) < cx.bounds.exchanges {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("cannot declare %s: exchange limit of %d is reached",
		v.named("exchange", name), cx.bounds.exchanges)
}

func (v *vhost) checkBindings(cx *context) (Code, string) {
	if len(v.bindings) < cx.bounds.bindings {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("cannot bind: binding limit in vhost '%s' (%d) is reached", v.Name, cx.bounds.bindings)
}

func (h *channel) checkConsumers(cx *context) (Code, string) {
	if len(h.consumers) < cx.bounds.consumers {
		return CodeOK, ""
	}
	return CodeNotAllowed, fmt.Sprintf("reached maximum (%d) of consumers per channel", cx.bounds.consumers)
}

func (g *groupWide) checkCopies(n int) (Code, string) {
	if n <= g.bounds.copies {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("invalid message: %d routing keys in headers 'CC' and 'BCC' exceed the limit of %d",
		n, g.bounds.copies)
}
