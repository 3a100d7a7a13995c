package entry

// These kinds need feature.FairTimers.
const (
	KindWatchStalls Kind = iota + 222
	KindWaiting
)

// WatchStalls promises that the group's leaders propose each Tick when it is due. From then on, a late
// entry shows that the group has stood still.
type WatchStalls struct {
	// Silence says that a registered node does not answer, or is too slow for its clients. It is repeated while that lasts.
	Silence bool
}

// Kind implements Command.
func (*WatchStalls) Kind() Kind { return KindWatchStalls }

func (x *WatchStalls) code(c *coder) { c.boolean(&x.Silence) }

// Waiting says that a node has begun or ceased to keep a session's client waiting, for example by
// withholding its input during an alarm. The wait also ends with the connection.
type Waiting struct {
	Ref
	On bool
}

// Kind implements Command.
func (*Waiting) Kind() Kind { return KindWaiting }

func (x *Waiting) code(c *coder) {
	x.Ref.code(c)
	c.boolean(&x.On)
}
