package entry

// The kinds of command for the system group's registry of vhosts.
const (
	KindVhostPut Kind = iota + 112
	KindVhostBury
	KindVhostFound
	kindVhostsEnd
)

// Each command carries Request, the sending node's own number for it, which comes back in the
// effect.
type (
	// VhostPut registers a vhost, or updates the one with that name and keeps its ID and group. Group
	// is its data group; 0 selects the one with the fewest vhosts among 1 to Groups. Owner gets all
	// permissions in a new vhost. With First, it does nothing if any vhost was ever registered. Tags
	// are separated by commas.
	VhostPut struct {
		Request                             uint64
		ID, Name                            string
		Group, Groups                       uint64
		Description, Tags, QueueType, Owner string
		First                               bool
	}
	// VhostBury deletes a vhost and its permissions from the registry, and leaves a tombstone.
	VhostBury struct {
		Request uint64
		ID      string
	}
	// VhostFound registers a vhost that the data group Group holds, unless its ID is registered or has
	// a tombstone. If its name is taken, it gets a suffix.
	VhostFound struct {
		Request   uint64
		ID, Name  string
		QueueType string
		Group     uint64
	}
)

func (*VhostPut) Kind() Kind   { return KindVhostPut }
func (*VhostBury) Kind() Kind  { return KindVhostBury }
func (*VhostFound) Kind() Kind { return KindVhostFound }

func (x *VhostPut) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.ID)
	c.str(&x.Name)
	c.u64(&x.Group)
	c.u64(&x.Groups)
	c.str(&x.Description)
	c.str(&x.Tags)
	c.str(&x.QueueType)
	c.str(&x.Owner)
	c.boolean(&x.First)
}

func (x *VhostBury) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.ID)
}

func (x *VhostFound) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.ID)
	c.str(&x.Name)
	c.str(&x.QueueType)
	c.u64(&x.Group)
}
