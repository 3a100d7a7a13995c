package counters

import "github.com/understudy-mq/understudy/core/entry"

// Counters count what has passed through a vhost since this replica of it was loaded. They are no
// part of the state: they are neither stored nor in the fingerprint, and replicas that were loaded
// at different times differ.
type Counters struct {
	Node             uint64 // the node whose clients are counted
	Published        uint64 // messages received
	PublishedConfirm uint64 // messages received on channels in confirm mode
	PublishedBytes   uint64 // total size of the received bodies
	// Sizes is a histogram of body sizes. SizeBounds has the buckets' upper bounds, and the last
	// bucket counts all larger bodies.
	Sizes          [len(SizeBounds) + 1]uint64
	Routed         uint64 // messages routed to at least one queue
	Returned       uint64 // unroutable messages returned to their publisher
	Dropped        uint64 // unroutable messages dropped
	Confirmed      uint64
	Nacked         uint64
	Delivered      uint64 // to consumers that acknowledge
	DeliveredNoAck uint64 // to no-ack consumers
	Redelivered    uint64 // deliveries of a message that was delivered before
	Got, GotNoAck  uint64 // with basic.get
	GotEmpty       uint64 // gets that found nothing
	Acknowledged   uint64
	ChannelsOpened uint64
	SessionsOpened uint64
	SessionsClosed uint64
	ChannelsClosed uint64
	QueuesDeclared uint64 // declares, including those of existing queues
	QueuesCreated  uint64
	QueuesDeleted  uint64
	Deduplicated   uint64 // duplicates that exchanges and queues have stopped; counted for node 0
}

// SizeBounds are the upper bounds of the buckets of Counters.Sizes, in bytes, as in RabbitMQ.
var SizeBounds = [...]uint64{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

// QueueCounters count the messages that have passed through one queue since this replica was
// loaded.
type QueueCounters struct {
	Published                             uint64 // messages that entered, dead letters included
	Delivered, DeliveredNoAck             uint64
	Redelivered                           uint64
	Got, GotNoAck, GotEmpty, Acknowledged uint64
}

// CountNote counts what a node reports of a stream's reader.
func (c *QueueCounters) CountNote(x *entry.ReaderNote) {
	c.Delivered += uint64(x.Delivered)
	c.DeliveredNoAck += uint64(x.DeliveredNoAck)
	c.Acknowledged += uint64(x.Settled)
}

// ExchangeCounters count the messages that have passed through one exchange since this replica was
// loaded.
type ExchangeCounters struct {
	In                uint64 // messages published to it
	Out               uint64 // copies that went to queues
	Confirmed         uint64 // publishes confirmed
	Returned, Dropped uint64 // unroutable messages
}

// DeadLettered counts the dead-lettered messages since this replica was loaded, by reason.
type DeadLettered struct {
	Rejected, Expired, MaxLength, DeliveryLimit uint64
	Arrived                                     uint64 // dead letters that reached at least one queue
}

// CountPublish counts a published message with a body of size bytes.
func (c *Counters) CountPublish(size uint64) {
	c.Published++
	c.PublishedBytes += size
	i := 0
	for i < len(SizeBounds) && size > SizeBounds[i] {
		i++
	}
	c.Sizes[i]++
}

// Since returns the increase of each count since earlier, like Counters.Since.
func (b DeadLettered) Since(earlier DeadLettered) DeadLettered {
	return DeadLettered{
		Rejected:      Risen(b.Rejected, earlier.Rejected),
		Expired:       Risen(b.Expired, earlier.Expired),
		MaxLength:     Risen(b.MaxLength, earlier.MaxLength),
		DeliveryLimit: Risen(b.DeliveryLimit, earlier.DeliveryLimit),
		Arrived:       Risen(b.Arrived, earlier.Arrived),
	}
}

// Add adds the counts of x to b.
func (b *DeadLettered) Add(x DeadLettered) {
	b.Rejected += x.Rejected
	b.Expired += x.Expired
	b.MaxLength += x.MaxLength
	b.DeliveryLimit += x.DeliveryLimit
	b.Arrived += x.Arrived
}

// CountAnswer counts a publisher confirm or nack.
func (c *Counters) CountAnswer(nacked bool) {
	if nacked {
		c.Nacked++
	} else {
		c.Confirmed++
	}
}

// Add adds the counts of b to a, and leaves a.Node unchanged.
func (a *Counters) Add(b *Counters) {
	to, from := a.counts(), b.counts()
	for i := range to {
		*to[i] += *from[i]
	}
}

// Since returns the increase of each count since earlier. A count that has decreased is taken to
// have restarted from zero.
func (a Counters) Since(earlier Counters) Counters {
	now, then := a.counts(), earlier.counts()
	for i := range now {
		*now[i] = Risen(*now[i], *then[i])
	}
	return a
}

// Risen returns a counter's increase, or its current value if it was reset in between.
func Risen(now, earlier uint64) uint64 {
	if now < earlier {
		return now
	}
	return now - earlier
}

// counts returns a pointer to each count of c.
func (c *Counters) counts() []*uint64 {
	list := []*uint64{
		&c.Published, &c.PublishedConfirm, &c.PublishedBytes, &c.Routed, &c.Returned, &c.Dropped, &c.Confirmed, &c.Nacked,
		&c.Delivered, &c.DeliveredNoAck, &c.Redelivered, &c.Got, &c.GotNoAck, &c.GotEmpty, &c.Acknowledged,
		&c.ChannelsOpened, &c.ChannelsClosed, &c.SessionsOpened, &c.SessionsClosed, &c.QueuesDeclared, &c.QueuesCreated,
		&c.QueuesDeleted, &c.Deduplicated,
	}
	for i := range c.Sizes {
		list = append(list, &c.Sizes[i])
	}
	return list
}
