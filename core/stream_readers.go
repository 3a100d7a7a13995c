package core

import "slices"

// nodeReaders is the number of a stream's consumers at one node; 0 is no node. A stream keeps these
// counts, so that a listing need not visit its consumers.
type nodeReaders struct {
	node  uint64
	count int
}

// countReader adds n to a stream's count of consumers at this consumer's node. It does nothing for
// other queues.
func (c *consumer) countReader(n int) {
	s := c.queue.stream
	if s == nil || c.gone {
		return
	}
	node := c.channel.session.Node
	if node != 0 && c.channel.session.named() {
		c.queue.vhost.namedReaders += n
	}
	at := slices.IndexFunc(s.readers, func(x nodeReaders) bool { return x.node == node })
	if at < 0 {
		at = len(s.readers)
		s.readers = append(s.readers, nodeReaders{node: node})
	}
	s.readers[at].count += n
	if s.readers[at].count == 0 {
		s.readers = slices.Delete(s.readers, at, at+1)
	}
}

// setNode changes the node of a named session, and updates the streams' counts of consumers per
// node. The work is bounded, because such a session's consumers are limited.
func (s *session) setNode(node uint64) {
	s.countReaders(-1)
	s.Node = node
	s.countReaders(1)
}

func (s *session) countReaders(n int) {
	for _, h := range s.channels {
		for _, c := range h.consumers {
			c.countReader(n)
		}
	}
}
