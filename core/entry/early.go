package entry

// These kinds need feature.Preview. They record the requests that a node has answered early, which
// means before the log had them.
const (
	KindAttachEarly Kind = iota + 210
	KindAnsweredEarly
	KindBarrier
	kindEarlyEnd
)

// AttachEarly attaches an anonymous session whose client has already been admitted. The commands
// that follow it in the same batch may address that session by its ProvisionalID.
type AttachEarly struct{ AttachOwned }

// Kind implements Command.
func (*AttachEarly) Kind() Kind { return KindAttachEarly }

const provisionalBit = 1 << 63

// ProvisionalID returns the Ref.Session that stands for the new session. Ref.Epoch is ignored then.
func (x *AttachEarly) ProvisionalID() uint64 { return provisionalBit | x.Request }

// IsProvisional reports whether a session id is the result of ProvisionalID.
func IsProvisional(session uint64) bool { return session&provisionalBit != 0 }

// AnsweredEarly records a command whose reply the client already has. A ChannelOpen, ChannelClose,
// ConfirmSelect or Qos is applied without a reply. An empty Get or an identical QueueDeclare is
// only counted.
type AnsweredEarly struct {
	Ref
	Command Kind
	Count   uint32 // the prefetch of a Qos, or the number of gets or declares
	Global  bool   // for a Qos
	Queue   string // for a Get, and for an exact session's QueueDeclare
}

// Kind implements Command.
func (*AnsweredEarly) Kind() Kind { return KindAnsweredEarly }

func (x *AnsweredEarly) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Command))
	c.u32(&x.Count)
	c.boolean(&x.Global)
	c.str(&x.Queue)
}

// Barrier changes nothing. Its reply follows the results of the session's earlier commands.
type Barrier struct {
	Ref
	Number uint64
}

// Kind implements Command.
func (*Barrier) Kind() Kind { return KindBarrier }

func (x *Barrier) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Number)
}
