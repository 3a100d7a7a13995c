package entry

// The commands that move a vhost to other groups. They need feature.VhostMoves, belong to no
// session, and may be repeated, delayed or lost. cmd/internal/cluster/relocate proposes them.
const (
	KindVhostPlace Kind = iota + 180
	KindCopyStep
	KindCopyContent
	KindCopyState
	kindRelocateEnd
)

// CopyPhase is the state of one copy of a vhost. It is stored in rows: never renumber it.
type CopyPhase uint8

// The phases of a vhost's move. The old copy passes from CopyServing to CopyRetired, and the new
// copy through CopyArriving and CopyArrived.
const (
	CopyServing   CopyPhase = iota
	CopyDraining            // it delivers nothing, so that clients can settle their deliveries
	CopyClosing             // it ignores its clients, which still receive their last confirms
	CopyPaused              // it has no clients, and no timer runs
	CopyRetired             // it is paused and hidden, because another copy has taken over
	CopyArriving            // the new copy is hidden and incomplete
	CopyArrived             // the new copy is hidden and complete
	CopyDiscarded           // the copy is being deleted
)

// CopyKey names one copy of the vhost with an ID. Copy is the number of the move that made the
// copy, or 0 for a vhost that has never moved.
type CopyKey struct {
	ID   string
	Copy uint64
}

// CopyCursor is a position in the state of a vhost. The zero value is its beginning.
type CopyCursor struct {
	Section            uint8
	Object, Part, Item uint64
}

// Relocation is the system group's record of a vhost's last move.
type Relocation struct {
	Record string // opaque
	Moving bool   // the move has not ended
	Halted bool   // new clients should wait
}

type (
	// VhostPlace is applied by the system group. It sets a vhost's groups and its Relocation, if
	// the present record is Was.
	VhostPlace struct {
		ID, Was   string
		Group     uint64
		Fragments Fragments
		Relocation
	}
	// CopyStep changes the phase of a vhost's copy, as part of the move numbered Move. The phase
	// CopyArriving creates the copy, with Name and Fragments.
	CopyStep struct {
		CopyKey
		Move      uint64
		Phase     CopyPhase
		Name      string
		Fragments Fragments
	}
	// CopyContent gives the new copy of a moving vhost a message's record or a part of a large body.
	// Vhost is the copy's number in its group, and Origin the content's location in the old group's
	// log.
	CopyContent struct {
		Vhost   uint32
		Copy    uint64
		Origin  uint64
		Content []byte
	}
	// CopyState gives the new copy of a moving vhost the next part of the old copy's state. It applies
	// only if the import has reached exactly the position From.
	CopyState struct {
		CopyKey
		From, To CopyCursor
		State    []byte // core.Excerpt.State
	}
)

// Kind implements Command.
func (*VhostPlace) Kind() Kind  { return KindVhostPlace }
func (*CopyStep) Kind() Kind    { return KindCopyStep }
func (*CopyContent) Kind() Kind { return KindCopyContent }
func (*CopyState) Kind() Kind   { return KindCopyState }

func (x *CopyKey) code(c *coder) {
	c.str(&x.ID)
	c.u64(&x.Copy)
}

func (x *CopyCursor) code(c *coder) {
	c.u8(&x.Section)
	c.u64(&x.Object)
	c.u64(&x.Part)
	c.u64(&x.Item)
}

func (x *VhostPlace) code(c *coder) {
	c.str(&x.ID)
	c.str(&x.Was)
	c.u64(&x.Group)
	c.str((*string)(&x.Fragments))
	c.str(&x.Record)
	c.boolean(&x.Moving)
	c.boolean(&x.Halted)
}

func (x *CopyStep) code(c *coder) {
	x.CopyKey.code(c)
	c.u64(&x.Move)
	c.u8((*uint8)(&x.Phase))
	c.str(&x.Name)
	c.str((*string)(&x.Fragments))
}

func (x *CopyContent) code(c *coder) {
	c.u32(&x.Vhost)
	c.u64(&x.Copy)
	c.u64(&x.Origin)
	c.bytes(&x.Content)
}

func (x *CopyState) code(c *coder) {
	x.CopyKey.code(c)
	x.From.code(c)
	x.To.code(c)
	c.bytes(&x.State)
}
