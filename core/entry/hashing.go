package entry

// Hashing is the method by which a consistent hash or modulus hash exchange maps keys to its bindings.
// A client's commands have the zero value. Only a command that copies an exchange or a binding names a
// method, and it then needs feature.RabbitMQHashing.
type Hashing uint8

// The methods of hashing. They are stored in logs: never renumber them.
const (
	// HashingByQueueID is rendezvous hashing in which a queue's id decides its keys, or its name if
	// the vhost is fragmented.
	HashingByQueueID Hashing = iota + 1
	// HashingByName is rendezvous hashing in which the destination's name decides its keys.
	HashingByName
	// HashingRabbitMQ is the method of RabbitMQ, in which the order of the bindings decides.
	HashingRabbitMQ
)

// ForCopy returns the method for a copy of the exchange in a vhost whose queues have other ids. The
// copy keeps the mapping if its bindings get the positions of the original ones.
func (h Hashing) ForCopy() Hashing {
	if h == HashingByQueueID {
		return HashingByName
	}
	return h
}

// booleanAndMore codes a boolean, and in the same byte whether optional fields follow the command.
// It returns the latter. Without those fields, the byte is that of a plain boolean.
func (c *coder) booleanAndMore(v *bool, more bool) bool {
	var b uint8
	if *v {
		b = 1
	}
	if more {
		b |= 2
	}
	c.u8(&b)
	*v = b&1 != 0
	return b&2 != 0
}
