package entry

// KindBar needs feature.ProtectedReports.
const KindBar = KindAttachOwned + 1

// Bar says which of the broker's reports the user of a session may not read. It replaces the
// session's previous Bar, and has no reply.
type Bar struct {
	Ref
	Reports uint8 // a core.ReportSet
	// Evict fails the channel if it consumes from a queue with broker reports that its user may not
	// read.
	Evict bool
}

// Kind implements Command.
func (*Bar) Kind() Kind { return KindBar }

func (x *Bar) code(c *coder) {
	x.Ref.code(c)
	c.u8(&x.Reports)
	c.boolean(&x.Evict)
}
