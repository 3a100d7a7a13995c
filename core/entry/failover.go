package entry

// Guard determines whether a group's confirms wait for the standby under automatic failover. The
// zero Guard is that of a group in which failover was never enabled.
type Guard struct {
	// Number is the version of this setting, and only rises. While it is odd, confirms wait for the
	// standby.
	Number uint64
	// Standby is the UUID of the cluster that confirms wait for. It is set if Number is odd.
	Standby string
	// Off ends automatic failover, so that only the vhosts' policies decide whether confirms wait for
	// the standby. Number is then even.
	Off bool
}

// Holds reports whether confirms wait for the standby.
func (g Guard) Holds() bool { return g.Number%2 == 1 }

// On reports whether automatic failover, and not the group's leader, decides when confirms stop
// waiting for the standby.
func (g Guard) On() bool { return g.Number > 0 && !g.Off }

// Over reports whether the failover setting g supersedes o. A group ignores a setting that does not
// supersede its own, so late proposals are harmless.
func (g Guard) Over(o Guard) bool {
	return g.Number > o.Number || (g.Number == o.Number && g.Off && !o.Off)
}

type (
	// LinkGuard sets whether a group's confirms wait for the standby under automatic failover, if its
	// Guard supersedes the current one (Guard.Over). Reader is the name under which that standby reads
	// the log. A standby that replays the command records the Guard as its primary's.
	LinkGuard struct {
		Cluster string
		Guard   Guard
		Reader  string
	}
	// LinkRegister is a compare-and-swap of a named value that belongs to one cluster and is not
	// replicated to its standby. It takes effect only if Revision is one above the register's; a
	// register that was never written has revision 0. The state machine does not interpret Value.
	LinkRegister struct {
		Cluster, Name string
		Revision      uint64
		Value         []byte
	}
)

// Kind implements Command.
func (*LinkGuard) Kind() Kind { return KindLinkGuard }

// Kind implements Command.
func (*LinkRegister) Kind() Kind { return KindLinkRegister }

func (x *LinkGuard) code(c *coder) {
	c.str(&x.Cluster)
	c.u64(&x.Guard.Number)
	c.str(&x.Guard.Standby)
	c.boolean(&x.Guard.Off)
	c.str(&x.Reader)
}

func (x *LinkRegister) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Name)
	c.u64(&x.Revision)
	c.bytes(&x.Value)
}
