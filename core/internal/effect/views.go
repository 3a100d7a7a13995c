package effect

// Effect is one flat type, so three kinds reuse its fields with meanings of their own. Code outside
// core reads those kinds through the views below.

// Attached has the fields of an EffectAttached under descriptive names.
type Attached struct {
	Node     uint64 // the node at which the session is now attached
	Attempt  uint64 // entry.Attach.Request of the connection that has the session
	Session  uint64
	Epoch    uint64
	State    SessionState
	Address  string // entry.Attach.Address of the session's first attachment
	InFlight int    // deliveries that the session holds
	Released int    // deliveries that the attach removed from the session
}

// Attached returns the fields of an EffectAttached under descriptive names.
func (e *Effect) Attached() Attached {
	return Attached{Node: e.Node, Attempt: e.Request, Session: e.Session, Epoch: e.Epoch,
		State: e.State, Address: e.Name, InFlight: int(e.Messages), Released: int(e.Count)}
}

// NodeChange has the fields of an EffectNode under descriptive names: a node has registered or is
// down.
type NodeChange struct {
	Node        uint64
	Nonce       uint64 // of the process that registered, or was marked down
	Incarnation uint64 // of the new registration; 0 if the node was marked down
}

// NodeChange returns the fields of an EffectNode under descriptive names.
func (e *Effect) NodeChange() NodeChange {
	return NodeChange{Node: e.Node, Nonce: e.Request, Incarnation: e.Incarnation}
}

// Reading has the fields of an EffectReading under descriptive names: a consumer of a stream starts
// or ends.
type Reading struct {
	Channel       uint16
	Consumer      string // the consumer's tag
	Ended         bool   // if set, the fields below are zero
	Stream        uint64 // as in Kept.Stream
	Offset        uint64 // of the first message to read
	NotBefore     int64  // Unix ms; messages that arrived earlier are skipped
	Credit        int    // maximum of unsettled deliveries
	NoAck         bool
	Arguments     []byte // the consumer's, an encoded table
	Stamp         int64  // Unix ms at which the consumer started
	Queue         string // the stream's name
	Turn          uint32 // for entry.ReaderNote; 0 unless the consumer has the turn at a position that it has named
	Rewinds       bool   // it has such a turn, and gets requeued messages again; a tunnel carries only this
	TimeoutMillis uint32 // for the acknowledgements of a consumer with a Turn; 0 for none
}

// Reading returns the fields of an EffectReading under descriptive names.
func (e *Effect) Reading() Reading {
	return Reading{Channel: e.Channel, Consumer: e.Name, Ended: e.Count == 0, Stream: e.Tag,
		Offset: e.Number, NotBefore: int64(e.Request), Credit: int(e.Count), NoAck: e.NoAck,
		Arguments: e.Record, Stamp: int64(e.Incarnation), Queue: e.Text, Turn: e.Messages, Rewinds: e.Active,
		TimeoutMillis: e.Consumers}
}
