package entry

// KindDrain needs feature.Drain.
const KindDrain Kind = 205

// DrainPause says which of a session's deliveries a drain pauses. It is stored in rows: never
// renumber it.
type DrainPause uint8

// The values of DrainPause.
const (
	PauseNone DrainPause = iota
	// PauseLasting spares exclusive queues and non-durable auto-delete queues. Their messages could end
	// with the connection, and a running job may await a reply from them.
	PauseLasting
	PauseAll
)

// Drain pauses a session's deliveries until its connection ends; it never lifts a pause. The reply's
// Count is the number of unsettled deliveries, which includes those of the queues that PauseLasting
// spares only after PauseAll. Its NoAck is set if a consumer acknowledges nothing.
type Drain struct {
	Ref
	Pause DrainPause
}

// Kind implements Command.
func (*Drain) Kind() Kind { return KindDrain }

func (x *Drain) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Pause))
}
