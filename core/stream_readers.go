package core

// A stream counts its consumers by node, so that a listing need not visit them.

// countReader adds n to the readers that the consumer's node has of its queue, if that is a stream.
func (c *consumer) countReader(n int) {
	s := c.queue.stream
	if s == nil || c.gone {
		return
	}
	if s.readers == nil {
		s.readers = map[uint64]int{}
	}
	node := c.channel.session.Node
	s.readers[node] += n
	if s.readers[node] == 0 {
		delete(s.readers, node)
	}
}

// setNode changes the node of a named session, whose consumers are limited in number.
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
