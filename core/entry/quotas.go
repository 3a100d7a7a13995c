package entry

// These kinds need feature.UserQuotas.
const (
	KindQuotas Kind = iota + 242
	KindAttachWill
)

// Quotas is the control command that limits each user's share of each vhost of the group. Zero
// selects the value in core.DefaultQuotas. Data above a new limit stays.
type Quotas struct {
	ParkedSessions          uint64 // named sessions without a connection
	Wills, WillBytes        uint64
	Retained, RetainedBytes uint64
}

// Kind implements Command.
func (*Quotas) Kind() Kind { return KindQuotas }

func (x *Quotas) code(c *coder) {
	c.u64(&x.ParkedSessions)
	c.u64(&x.Wills)
	c.u64(&x.WillBytes)
	c.u64(&x.Retained)
	c.u64(&x.RetainedBytes)
}

// AttachWill is an AttachOwned that announces the will of the SubscriberOpen that follows. If the
// user's quota has no room for the will, the attach is refused with core.CodeResourceError before it
// takes over or ends a session.
type AttachWill struct {
	AttachOwned
	WillBytes uint32
}

// Kind implements Command.
func (*AttachWill) Kind() Kind { return KindAttachWill }

func (x *AttachWill) code(c *coder) {
	x.AttachOwned.code(c)
	c.u32(&x.WillBytes)
}
