package frontend

import "github.com/understudy-mq/understudy/amqp/endpoint"

// LinkTag is the tag of every link's consumer. Each link has its own channel, so it is unique there.
const LinkTag = "link"

// Remote is the session of a front end that runs in a sidecar. Its events have whole messages, to which the node has
// added the broker's headers. Its lookups take a round trip, and can last as long as an outage.
type Remote interface {
	endpoint.Session
	// ExcusesSilence reports whether the client may miss its heartbeats at present.
	ExcusesSilence() bool
	// Sent says that the front end has handled so many more bytes of the records in its events, and how many bytes
	// now wait for the client's windows. It reports whether those stall the deliveries, until a later call.
	Sent(handled, waiting int) (stalled bool)
	// Reserve precedes each piece of a large message, and waits until the sidecar has room for size bytes.
	Reserve(size uint64)
	// Recheck makes a channel's reader ask its node again whether it is at the end of its stream.
	Recheck(channel uint16)
	// Fetches reports whether a channel's reader does not know that yet.
	Fetches(channel uint16) bool
}
