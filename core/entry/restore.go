package entry

// The commands that restore one vhost from a backup into a running cluster. They need
// feature.VhostRestore, belong to no session, and may be repeated, delayed or lost.
const (
	KindRestorePut Kind = iota + 190
	KindRestorePart
	kindRestoreEnd
)

// KindRestoreReplace needs feature.RestoreInPlace.
const KindRestoreReplace Kind = 250

type (
	// RestorePut is applied by the system group. It registers a new vhost whose data group must wait
	// for RestorePart commands. It is refused if another vhost has the name.
	RestorePut struct{ VhostPut }
	// RestorePart adds the next items to a hidden vhost in its data group. First is the number of
	// items that came before, and the part applies only if the vhost has exactly those. The first part
	// creates the vhost, and the last item lets it serve clients.
	RestorePart struct {
		VhostCreate
		First uint64
		Items []byte // from core.Salvage
	}
	// RestoreReplace is applied by the system group. It deletes the vhost with the id Replaced, and gives its
	// name and its permissions to the restored vhost with the id ID. It does all of that, or nothing.
	RestoreReplace struct {
		Request      uint64
		ID, Replaced string
	}
)

// Kind implements Command.
func (*RestorePut) Kind() Kind     { return KindRestorePut }
func (*RestorePart) Kind() Kind    { return KindRestorePart }
func (*RestoreReplace) Kind() Kind { return KindRestoreReplace }

func (x *RestorePart) code(c *coder) {
	x.VhostCreate.code(c)
	c.u64(&x.First)
	c.bytes(&x.Items)
}

func (x *RestoreReplace) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.ID)
	c.str(&x.Replaced)
}
