package entry

// The kinds of command about nodes beyond their registration. They are control commands of the
// system group.
const (
	KindNodeAlarm Kind = iota + 120
	KindLevelRaise
	kindNodesEnd
)

// NodeAlarm sets a node's resource alarms, a bit set whose lowest bit is the memory alarm; 0 clears
// them. It names the node's incarnation, so that a late one cannot affect a newer registration.
// Alarms end with their incarnation.
type NodeAlarm struct {
	Node, Incarnation uint64
	Alarms            uint8
}

// Kind implements Command.
func (*NodeAlarm) Kind() Kind { return KindNodeAlarm }

func (x *NodeAlarm) code(c *coder) {
	c.u64(&x.Node)
	c.u64(&x.Incarnation)
	c.u8(&x.Alarms)
}
