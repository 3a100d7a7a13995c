package entry

import "encoding/binary"

// The commands of fragmented vhosts.
const (
	KindFragmentedPut Kind = iota + 160
	KindFragmentedFound
	KindFragmentCreate
	KindTopologyProbe
	KindTopologyRequest
	KindTopologyCopy
	KindTopologyReply
	kindFragmentsEnd
)

// Fragments lists the groups of a vhost's fragments, in order. It is "" for an ordinary vhost. It
// is a string so that the structs that contain it stay comparable.
type Fragments string

// FragmentsIn returns the list of the given groups.
func FragmentsIn(groups ...uint64) Fragments {
	var b []byte
	for _, id := range groups {
		b = binary.BigEndian.AppendUint32(b, uint32(id))
	}
	return Fragments(b)
}

// Len returns the number of fragments, or 0 for an ordinary vhost.
func (f Fragments) Len() int { return len(f) / 4 }

// Groups returns the group of each fragment, or nil for an ordinary vhost.
func (f Fragments) Groups() (groups []uint64) {
	for i := range f.Len() {
		groups = append(groups, f.group(i))
	}
	return groups
}

// Index returns the number of the fragment in a group, or -1.
func (f Fragments) Index(group uint64) int {
	for i := range f.Len() {
		if f.group(i) == group {
			return i
		}
	}
	return -1
}

func (f Fragments) group(i int) uint64 {
	return uint64(binary.BigEndian.Uint32([]byte(f[4*i : 4*i+4])))
}

// Topology identifies the state of a fragment's exchanges, queues, bindings, policies and limits.
// Fragments with the same Version and a Step of 0 have the same ones.
type Topology struct {
	Version uint64 // rises with each change
	Step    uint64 // counts the commands of an unfinished repair towards Version
}

func (t *Topology) code(c *coder) {
	c.u64(&t.Version)
	c.u64(&t.Step)
}

type (
	// FragmentedPut registers a new fragmented vhost, as VhostPut does an ordinary one. Group has its
	// first fragment.
	FragmentedPut struct {
		VhostPut
		Fragments Fragments
	}
	// FragmentedFound registers a fragmented vhost that data groups hold but the registry does not
	// list. Group has its first fragment.
	FragmentedFound struct {
		VhostFound
		Fragments Fragments
	}
	// FragmentCreate creates one fragment of a vhost in the group that applies it.
	FragmentCreate struct {
		VhostCreate
		Fragments Fragments
	}

	// TopologyProbe asks, in the order of a channel's commands, whether the channel is open and
	// whether Command would change the session's fragment. The answer is a core.EffectTopology.
	TopologyProbe struct {
		Ref
		Request uint64
		Command []byte
	}
	// TopologyRequest has fragment 0 carry out a Command of User and give it a version. The answer is
	// a core.EffectTopology.
	TopologyRequest struct {
		Request       uint64
		VhostID, User string
		Command       []byte
	}
	// TopologyCopy repeats a change in another fragment. It has no effect unless that fragment's
	// topology is From. Without a Command it only sets the topology to To.
	TopologyCopy struct {
		VhostID  string
		From, To Topology
		// Created and Purged are the topology versions at which a queue was created and last purged. They
		// are used if Command declares or purges a queue.
		Created, Purged uint64
		Command         []byte
	}
	// TopologyReply has the machine reply to a command that the node has carried out in all
	// fragments, so that the reply keeps its place among the channel's events.
	TopologyReply struct {
		Ref
		Command             Kind
		Name                string
		Messages, Consumers uint32
		Created             bool // the queue is new
	}
)

// Kind implements Command.
func (*FragmentedPut) Kind() Kind   { return KindFragmentedPut }
func (*FragmentedFound) Kind() Kind { return KindFragmentedFound }
func (*FragmentCreate) Kind() Kind  { return KindFragmentCreate }
func (*TopologyProbe) Kind() Kind   { return KindTopologyProbe }
func (*TopologyRequest) Kind() Kind { return KindTopologyRequest }
func (*TopologyCopy) Kind() Kind    { return KindTopologyCopy }
func (*TopologyReply) Kind() Kind   { return KindTopologyReply }

func (x *FragmentedPut) code(c *coder) {
	x.VhostPut.code(c)
	c.str((*string)(&x.Fragments))
}
func (x *FragmentedFound) code(c *coder) {
	x.VhostFound.code(c)
	c.str((*string)(&x.Fragments))
}
func (x *FragmentCreate) code(c *coder) {
	x.VhostCreate.code(c)
	c.str((*string)(&x.Fragments))
}
func (x *TopologyProbe) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Request)
	c.bytes(&x.Command)
}

func (x *TopologyRequest) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.VhostID)
	c.str(&x.User)
	c.bytes(&x.Command)
}

func (x *TopologyCopy) code(c *coder) {
	c.str(&x.VhostID)
	x.From.code(c)
	x.To.code(c)
	c.u64(&x.Created)
	c.u64(&x.Purged)
	c.bytes(&x.Command)
}

func (x *TopologyReply) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Command))
	c.str(&x.Name)
	c.u32(&x.Messages)
	c.u32(&x.Consumers)
	c.boolean(&x.Created)
}
